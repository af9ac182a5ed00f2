package host

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/events"
)

// newVersionGate connects the cluster version to the node's log, events and metrics.
func (n *Node) newVersionGate(cfg Config) *cluster.VersionGate {
	gate := cluster.NewVersionGate(cluster.GateConfig{
		Directory: n.Directory, Net: n.Net, Self: n.Identity.Node, Sender: n.Sender, Logger: cfg.Log, OnFatal: cfg.OnFatal,
		OnActive: func(v clusterversion.Version) {
			cfg.Log.Info("the cluster version has risen", "active", v)
			n.Events.Record(events.Event{Kind: events.Version, What: fmt.Sprintf("cluster version %d is active on node %d", v, n.Identity.Node),
				Cause: "every node reads it"})
		},
	})
	gauge := func(name, help string, value func() clusterversion.Version) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	cfg.Registerer.MustRegister(
		gauge("atoll_cluster_version", "The cluster version that is active on this node.", gate.Active),
		gauge("atoll_cluster_version_max", "The newest cluster version that this node's binary reads.", func() clusterversion.Version { return cfg.Reads.Max }),
	)
	cfg.Log.Info("cluster version", "active", gate.Active(), "binary_reads", cfg.Reads.String())
	return gate
}
