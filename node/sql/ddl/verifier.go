package ddl

import "github.com/atolldb/atoll/node/sql/frontend"

// validVerifier reports whether a role may store a verifier: logins must be able to use it, at a bounded cost.
func validVerifier(v string) bool {
	_, ok := frontend.ParseVerifier(v)
	return ok
}
