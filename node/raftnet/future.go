package raftnet

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// EndFutureWith makes a raft future fail when end is closed. At shutdown raft never answers the futures
// that wait for its FSM goroutine, nor a transfer that it had not taken up. Its own remedy is the
// exported field ShutdownCh, but the types of the futures are not exported. So this uses reflection.
func EndFutureWith(f raft.Future, end chan struct{}) {
	v := reflect.ValueOf(f)
	if v.Kind() != reflect.Pointer {
		return // an immediate error
	}
	if field := v.Elem().FieldByName("ShutdownCh"); field.IsValid() && field.CanSet() && field.Type() == reflect.TypeOf(end) {
		field.Set(reflect.ValueOf(end))
	}
}
