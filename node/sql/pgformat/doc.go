// Package pgformat implements the templates of to_char, to_date, to_timestamp and to_number, such
// as 'YYYY-MM-DD' and 'FM999G990D00'. It follows PostgreSQL's formatting.c.
//
// A date template can be very long. So the functions for dates call stop at each element, and end
// early if it returns true. Their result means nothing then.
//
// The SQL functions are in package builtins. They also decide where the answer is NULL: for an
// infinite timestamp, and for some empty templates.
package pgformat
