// Package pgregex implements PostgreSQL's advanced regular expressions on top of Go's regexp.
//
// Compile translates a pattern to Go's syntax (syntax.go). Back references and lookaround have no
// translation and fail with 0A000. The node caches compiled expressions (compile.go).
//
// In PostgreSQL an expression as a whole takes the longest or the shortest match. Only then do its
// parts divide that match (tree.go, divide.go). So the translation makes all quantifiers alike to
// find the match, whatever each of them prefers.
//
// Go's regexp cannot be interrupted, so long strings run on a machine of our own (vm.go). All work
// is charged to a Meter, which can also end it. The SQL functions are in package builtins.
package pgregex
