package catalog

import "slices"

func (h Header) copy() Header {
	h.ACL, h.Extensions = slices.Clone(h.ACL), slices.Clone(h.Extensions)
	if h.Lock != nil {
		l := *h.Lock
		h.Lock = &l
	}
	return h
}

// Copy implements Descriptor.
func (d *Database) Copy() Descriptor {
	c := *d
	c.Header = d.Header.copy()
	c.Settings = slices.Clone(d.Settings)
	return &c
}

// Copy implements Descriptor.
func (d *Schema) Copy() Descriptor {
	c := &Schema{Header: d.Header.copy()}
	if d.Session != nil {
		session := *d.Session
		c.Session = &session
	}
	return c
}

// Copy implements Descriptor.
func (d *Sequence) Copy() Descriptor {
	c := *d
	c.Header = d.Header.copy()
	return &c
}

// Copy implements Descriptor.
func (d *Role) Copy() Descriptor {
	c := *d
	c.Header = d.Header.copy()
	c.MemberOf = slices.Clone(d.MemberOf)
	c.DefaultACLs = slices.Clone(d.DefaultACLs)
	for i := range c.DefaultACLs {
		c.DefaultACLs[i].ACL = slices.Clone(c.DefaultACLs[i].ACL)
	}
	c.InDatabases = slices.Clone(d.InDatabases)
	for i := range c.InDatabases {
		c.InDatabases[i].Settings = slices.Clone(c.InDatabases[i].Settings)
	}
	c.Settings = slices.Clone(d.Settings)
	return &c
}

// Copy implements Descriptor.
func (t *Table) Copy() Descriptor { return t.Clone() }

// Clone returns a deep copy, to be changed.
func (t *Table) Clone() *Table {
	c := &Table{
		Header: t.Header.copy(), Persistence: t.Persistence,
		Columns: copyColumns(t.Columns), Primary: t.Primary.copy(),
		NextColumn: t.NextColumn, NextStorage: t.NextStorage,
		Options: slices.Clone(t.Options), Garbage: slices.Clone(t.Garbage),
	}
	c.ReferencedBy = copyReferrers(t.ReferencedBy)
	c.Materialized, c.EmptiedAtCommit = t.Materialized.copy(), t.EmptiedAtCommit
	c.Triggers = copyTriggers(t.Triggers)
	for i := range t.Indexes {
		c.Indexes = append(c.Indexes, t.Indexes[i].copy())
	}
	for _, con := range t.Constraints {
		con.Columns = slices.Clone(con.Columns)
		con.RefColumns = slices.Clone(con.RefColumns)
		con.DeleteColumns = slices.Clone(con.DeleteColumns)
		c.Constraints = append(c.Constraints, con)
	}
	return c
}

func copyColumns(in []Column) []Column {
	out := slices.Clone(in)
	for i := range out {
		out[i].ACL, out[i].Owns = slices.Clone(out[i].ACL), slices.Clone(out[i].Owns)
		out[i].Reads = slices.Clone(out[i].Reads)
	}
	return out
}

func (ix Index) copy() Index {
	ix.Columns = slices.Clone(ix.Columns)
	ix.Suffix = slices.Clone(ix.Suffix)
	ix.Stored = slices.Clone(ix.Stored)
	ix.Options = slices.Clone(ix.Options)
	ix.Reads = slices.Clone(ix.Reads)
	return ix
}
