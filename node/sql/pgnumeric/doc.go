// Package pgnumeric implements PostgreSQL's NUMERIC: its text and binary formats, rounding,
// arithmetic, and roots, powers and logarithms. Results have the scales that PostgreSQL's
// numeric.c chooses.
//
// A numeric is an apd.Decimal with an Exponent of at most 0. Its display scale is -Exponent, and
// every operation keeps that as PostgreSQL does: 1.50 stays 1.50. Zero is never negative.
//
// Values are immutable, and a function may return its argument. Arithmetic does not check the size
// of its results: call Check before a result becomes a SQL value.
package pgnumeric
