package txn

// Planted is a set of bugs that the simulator and other tests plant in transactions to prove that
// they find them. A real node has none.
type Planted uint8

const (
	// PlantSkipRefresh moves timestamps without a look at what was read (breaks S8).
	PlantSkipRefresh Planted = 1 << iota
	// PlantNoCommitWait lets commits lie ahead of the clock, as after a lease was lost, and answers
	// clients before it gets there (breaks S1).
	PlantNoCommitWait
	// PlantKeptSavepoints keeps what was written since a savepoint that is rolled back to (breaks S9).
	PlantKeptSavepoints
	// PlantPartialRefresh leaves the last span out of each refresh (breaks S8).
	PlantPartialRefresh
	// PlantForgottenWrite leaves the last write out of what a parallel commit lists (breaks S11).
	PlantForgottenWrite
	// PlantNoReadWait returns reads whose timestamp is ahead of the clock at once (breaks S1).
	PlantNoReadWait
	// PlantIgnoredSilence settles a snapshot on the clocks of the nodes that answered, and ignores
	// the others (breaks S7).
	PlantIgnoredSilence
)

func (db *DB) has(bug Planted) bool { return db.planted&bug != 0 }
