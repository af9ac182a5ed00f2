//go:build !planted

package planted

// On reports whether a bug is planted. In this build none can be.
func On(Bug) bool { return false }
