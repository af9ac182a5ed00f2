package catalog

import (
	"testing"

	"github.com/atolldb/atoll/node/wire/wiretest"
)

// onlyStored clears the fields of a descriptor that exist in memory only.
func onlyStored(d *Descriptor) {
	if t, ok := (*d).(*Table); ok {
		t.Partial, t.Primary.Unread = false, false
		for i := range t.Indexes {
			t.Indexes[i].Unread = false
		}
	}
}

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	for name, fresh := range map[string]func() Descriptor{
		"Database": func() Descriptor { return new(Database) },
		"Schema":   func() Descriptor { return new(Schema) },
		"Table":    func() Descriptor { return new(Table) },
		"Sequence": func() Descriptor { return new(Sequence) },
		"View":     func() Descriptor { return new(View) },
		"Type":     func() Descriptor { return new(Type) },
		"Role":     func() Descriptor { return new(Role) },
		"Function": func() Descriptor { return new(Function) },
	} {
		wiretest.Check(f, name, func(d *Descriptor) []byte { return Encode(*d) }, Decode, wiretest.SamplesOf(fresh, onlyStored)...)
	}
	wiretest.Check(f, "Extension", func(d *Descriptor) []byte { return Encode(*d) }, Decode,
		wiretest.SamplesOf(func() Descriptor { return new(Extension) }, onlyStored)...)
	wiretest.Check(f, "Entry", (*Entry).encode, decodeEntry, wiretest.Samples[Entry](nil)...)
	wiretest.Check(f, "Statistics", (*Statistics).encode, wiretest.Deref(decodeStatistics),
		wiretest.Samples(func(s *Statistics) { s.At.Logical = 0 })...)
	wiretest.Check(f, "change", (*change).encode, decodeChange, wiretest.Samples[change](nil)...)
	wiretest.Check(f, "lease", (*leaseRecord).encode, decodeLease, wiretest.Samples[leaseRecord](nil)...)
	wiretest.Check(f, "wait", (*waitRecord).encode, decodeWait, wiretest.Samples[waitRecord](nil)...)
	wiretest.Check(f, "settings", func(list *[]string) []byte { return encodeSettings(*list) }, decodeSettings, []string{"a=b", ""}, nil)
	wiretest.Check(f, "work", (*SchemaLock).record, func(b []byte) (SchemaLock, error) {
		_, _, l, err := decodeWork(workKey(1, 2), b)
		return l, err
	}, wiretest.Samples[SchemaLock](nil)...)
}
