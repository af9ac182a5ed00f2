package replica

import (
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/eval"
)

// readsWithoutGaps is the bug planted.OpenGaps: it replaces each scanned span by the rows returned.
func readsWithoutGaps(res *eval.Result) []eval.Read {
	var points []eval.Read
	for _, r := range res.Reads {
		if r.Span.IsPoint() {
			points = append(points, r)
			continue
		}
		for _, resp := range res.Responses {
			if scan, ok := resp.(*kv.ScanResponse); ok {
				for i := range scan.Rows {
					points = append(points, eval.Read{Span: keys.Span{Key: scan.Rows[i].Key}, TS: r.TS, Txn: r.Txn})
				}
			}
		}
	}
	return points
}
