package sim

import (
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/atolldb/atoll/node/replica"
)

// Options of a run.
type Options struct {
	Seed uint64
	// Length of the part with faults, in virtual time. Default 20 s.
	Length time.Duration
	// Unnoticed lets machines stand still without any of their clocks noticing, which breaks
	// what leases rest on (SAFETY S4). Histories must then be serializable only, not in real time.
	Unnoticed bool
	// Level of the nodes' log in the trace.
	Level slog.Level
	Focus Focus
	// ExpectFault says that the test has planted a bug: the run may be longer, and ends when it shows.
	ExpectFault bool
}

// Focus makes some faults more frequent than others.
type Focus uint8

// The mixes of faults.
const (
	FocusNone       Focus = iota // all kinds
	FocusLeases                  // what makes nodes lose, and steal, leadership
	FocusTransfers               // leases move there and back while commands are on their way
	FocusFreezes                 // machines that stand still
	FocusPartitions              // leaseholders that nobody hears for seconds
	FocusMembers                 // nodes join, leave, drain and lose their disks
	FocusRetries                 // answers get lost while ranges remember few commands
	FocusPolicies                // ranges follow policies that change, while nodes come and go in half of the seeds
	FocusWitness                 // two zones hold the data, a third one has witnesses, and whole zones are lost
	FocusContention              // slow transactions on few keys, while leaders are cut off and replaced
	FocusMoves                   // the same, while leases move and ranges are split and merged, and nothing fails
	FocusPast                    // replicas answer most reads, of a moment ago, while links are slow
	FocusConflicts               // serializable transactions write what others have just read, while leases move
	FocusSilence                 // others decide for transactions that are slow, and links are slow
	FocusGarbage                 // most reads are of moments whose versions are being collected
	FocusVotes                   // leaseholders lose their support, and then elect their successors alone
	FocusCampaigns               // the last node that supports a leaseholder is asked to vote for another
	FocusHandOver                // transactions wait for one row lock, while the lease of its range moves
	FocusIntents                 // every write is an intent at once, and savepoints are rolled back to
	FocusSchema                  // SQL tables whose indexes are built and dropped, while nodes fail
	FocusDisks                   // disks that stall and disks that go back in time, while others fail as well
	FocusClocks                  // wall clocks step by more than the bound, while leases move
	FocusVersions                // nodes are upgraded and rolled back, and old binaries join, amid the usual faults
)

// placed reports whether ranges follow policies.
func (f Focus) placed() bool { return f == FocusPolicies || f == FocusWitness }

// shape is what a seed decides about a cluster before it starts.
type shape struct {
	zones     []string // one per initial node
	spares    []string // one per node that joins later
	compare   time.Duration
	voters    int
	support   time.Duration
	maxDelay  time.Duration
	loss      time.Duration
	maxSkew   time.Duration // of each wall clock to either side
	deadAfter time.Duration
	clients   int // per node
	think     time.Duration
	hot       int           // accounts between which money moves
	bulk      bool          // some commits are large, which costs the simulator much
	pause     time.Duration // mean; one in twenty is twenty times as long
	pauses    float64       // how often a goroutine is held up
	closedLag time.Duration // of closed timestamps
	keep      time.Duration // how long old versions are kept; 0: the default
	buffer    int           // bytes of writes that a transaction keeps before it lays intents; 0: the default
	remember  int           // command IDs that a range remembers; 0: the default
	shortLog  uint64        // entries that stay in a log; 0: the default
	faultGap  time.Duration // mean time between faults
	lists     int           // in use at a time
	dawdle    time.Duration // mean of what slow transactions wait between two steps
	past      bool          // most reads are of the past
	disks     bool          // some stall, and one goes back in time
	sql       bool          // clients use SQL, too, and change its schema
	limits    replica.Limits
	work      []operation   // that clients choose from; nil: all kinds
	linger    time.Duration // at most by how much some transactions wait longer before they write
	groups    int           // of slots
	// mergeAfter is for how long ranges must be quiet until they are merged by themselves; 0: never.
	mergeAfter time.Duration
}

func drawShape(rng *rand.Rand, focus Focus) shape {
	s := shape{
		support:   []time.Duration{250, 500, 500}[rng.IntN(3)] * time.Millisecond,
		maxDelay:  []time.Duration{300, 1000, 3000}[rng.IntN(3)] * time.Microsecond,
		loss:      []time.Duration{200, 2000}[rng.IntN(2)] * time.Millisecond,
		maxSkew:   []time.Duration{0, 20, 80}[rng.IntN(3)] * time.Millisecond,
		deadAfter: time.Minute,
		clients:   1 + rng.IntN(3),
		faultGap:  time.Duration(200+rng.IntN(1200)) * time.Millisecond,
	}
	s.hot, s.lists, s.dawdle, s.pause = accounts, listKeys, 10*time.Millisecond, 20*time.Millisecond
	s.pauses = []float64{0, 0.01, 0.05}[rng.IntN(3)]
	s.shortLog = []uint64{0, 0, 4}[rng.IntN(3)]
	s.groups = 1
	s.closedLag = []time.Duration{50, 150, 400, 3000}[rng.IntN(4)] * time.Millisecond
	s.keep = []time.Duration{0, 0, 0, 1, 3}[rng.IntN(5)] * time.Second
	s.buffer = []int{0, 0, 0, 500}[rng.IntN(4)]
	s.remember = []int{0, 0, 100, 20}[rng.IntN(4)]
	s.bulk = rng.IntN(3) == 0
	switch rng.IntN(6) {
	case 0, 1, 2:
		s.zones, s.voters = []string{"a", "b", "c"}, 3
	case 3:
		s.zones, s.voters = []string{"a", "b", "c", "a"}, 3
	case 4:
		s.zones, s.voters = []string{"a", "b", "c", "d", "e"}, 5
	case 5:
		s.zones, s.voters = []string{"a", "b", "c", "a", "b"}, 3
		s.deadAfter = 4 * time.Second
	}
	s.compare = 5 * time.Second
	s.mergeAfter = []time.Duration{0, 0, 1, 3}[rng.IntN(4)] * time.Second
	if focus == FocusMembers || focus == FocusDisks || focus == FocusVersions || focus == FocusNone && rng.IntN(2) == 0 {
		for range 1 + rng.IntN(2) {
			s.spares = append(s.spares, s.zones[rng.IntN(len(s.zones))])
		}
		s.deadAfter = []time.Duration{1500, 4000, 60000}[rng.IntN(3)] * time.Millisecond
	}
	// About 30 operations a second, however many clients there are.
	s.think = time.Duration(len(s.zones)*s.clients) * time.Duration(15+rng.IntN(40)) * time.Millisecond
	switch focus {
	case FocusPolicies:
		s.drawZones(rng)
	case FocusWitness:
		s.drawWitnessZones(rng)
	case FocusLeases:
		s.zones, s.voters, s.support = []string{"a", "b", "c"}, 3, 250*time.Millisecond
		s.faultGap = 100 * time.Millisecond
	case FocusPartitions:
		s.zones, s.voters = []string{"a", "b", "c"}, 3
		s.faultGap, s.clients, s.think = 600*time.Millisecond, 3, 150*time.Millisecond
	case FocusRetries:
		s.zones, s.voters, s.remember = []string{"a", "b", "c"}, 3, 4
		s.faultGap, s.clients, s.think = 400*time.Millisecond, 4, 60*time.Millisecond
	case FocusTransfers:
		s.zones, s.voters, s.pauses, s.pause = []string{"a", "b", "c"}, 3, 0.2, 60*time.Millisecond
		s.faultGap = 150 * time.Millisecond
		s.hot, s.think, s.clients = 3, 100*time.Millisecond, 3
	case FocusSchema:
		s.sql, s.faultGap = true, 2*time.Second
		s.clients, s.think = 1, time.Second // few others: SQL is what this is about
	case FocusVersions:
		s.faultGap = time.Second
	case FocusDisks:
		s.faultGap, s.disks = 500*time.Millisecond, true
	case FocusContention, FocusMoves:
		s.contend()
	case FocusPast:
		s.zones, s.voters, s.past = []string{"a", "b", "c"}, 3, true
		s.pauses, s.pause, s.closedLag = 0.1, 60*time.Millisecond, 50*time.Millisecond
		s.faultGap, s.clients, s.think = 300*time.Millisecond, 3, 100*time.Millisecond
	}
	if focus.narrow() {
		s.narrow(focus)
	}
	return s
}

// contend makes clients that read, wait, and write what others have read meanwhile. Closed timestamps
// come late, since they guard much of what other marks are for (S24).
func (s *shape) contend() {
	s.zones, s.voters, s.support = []string{"a", "b", "c"}, 3, 250*time.Millisecond
	s.closedLag, s.faultGap = 3*time.Second, 200*time.Millisecond
	s.hot, s.lists, s.dawdle = 3, 3, 150*time.Millisecond
	s.clients, s.think = 5, 100*time.Millisecond
	// So that others often end what its coordinator can't.
	s.limits = replica.Limits{TxnExpiry: 1500 * time.Millisecond, StagingExpiry: 500 * time.Millisecond}
}

// drawZones makes five or six nodes in three or four zones.
func (s *shape) drawZones(rng *rand.Rand) {
	s.zones = [][]string{{"a", "b", "c", "d", "a"}, {"a", "b", "c", "a", "b"}, {"a", "b", "c", "d", "b", "c"}, {"a", "b", "c", "a", "b", "c"}}[rng.IntN(4)]
	s.voters, s.spares = 3, nil
	if rng.IntN(2) == 0 {
		s.spares = append(s.spares, s.zones[rng.IntN(len(s.zones))])
	}
	s.deadAfter = []time.Duration{1500, 4000, 60000}[rng.IntN(3)] * time.Millisecond
	s.clients, s.think = 1, time.Duration(len(s.zones)*(15+rng.IntN(40)))*time.Millisecond
}

// drawWitnessZones makes three to six nodes in zones a and b, which hold the data, and w. Logs are
// mostly short, so that a witness has no more than it must (S22).
func (s *shape) drawWitnessZones(rng *rand.Rand) {
	s.zones = [][]string{{"a", "b", "w"}, {"a", "b", "w"}, {"a", "b", "w", "a"}, {"a", "b", "w", "w"}, {"a", "b", "w", "a", "b", "w"}, {"a", "b", "w", "a", "b"}}[rng.IntN(6)]
	s.voters, s.spares = 3, nil
	if len(s.zones) >= 5 && rng.IntN(2) == 0 {
		s.voters = 5
	}
	if rng.IntN(3) == 0 {
		s.spares = append(s.spares, s.zones[rng.IntN(len(s.zones))])
	}
	s.deadAfter = []time.Duration{1500, 4000, 60000}[rng.IntN(3)] * time.Millisecond
	s.shortLog = []uint64{0, 4, 4}[rng.IntN(3)]
	s.faultGap = time.Duration(300+rng.IntN(1200)) * time.Millisecond
	s.clients, s.think = 1+rng.IntN(2), time.Duration(len(s.zones)*(10+rng.IntN(30)))*time.Millisecond
}
