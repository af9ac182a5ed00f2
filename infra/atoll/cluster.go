package atoll

import (
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	corev1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/core/v1"
	metav1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/meta/v1"
	networkingv1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/networking/v1"
	policyv1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/policy/v1"
	"github.com/pulumi/pulumi/sdk/v3/go/pulumi"

	"github.com/google/uuid"

	"github.com/atolldb/atoll/infra/config"
	"github.com/atolldb/atoll/infra/pki"
	"github.com/atolldb/atoll/policies"
)

// ClusterArgs configures a Cluster.
type ClusterArgs struct {
	// Spec says everything; config.Read makes one. Its Zones must be known.
	Spec *config.Spec
	// Needs is what pods can't run without beside the cluster's own resources, for instance the
	// machines: pods come after it and go before it.
	Needs []pulumi.Resource
	// Adopted are the Secrets, by name, of a cluster that runs already and is new to this stack: it goes
	// on with their values, where it would else make random ones.
	Adopted map[string]map[string]string
	// PasswordSet is the Cluster's of the update before; nil if there was none.
	PasswordSet *int
	// Now is the time by which certificates are made and renewed; nil means time.Now.
	Now func() time.Time
	// Ask, if set, lets a preview ask the running cluster what the policy would move; AskCluster is
	// one. It is never called during an update.
	Ask Asker
}

// Cluster is a whole Atoll in one namespace.
type Cluster struct {
	pulumi.ResourceState

	Certificates *Certificates
	Endpoint     *SQLEndpoint
	Zones        []*ZoneGroup

	// ClusterID is the cluster's UUID, made once.
	ClusterID pulumi.StringOutput
	// Password is the superuser's of the last rotation; secret. ALTER ROLE changes it in the
	// database, not here.
	Password pulumi.StringOutput
	// PasswordSet is the rotation whose password an update has set, known once the database has it; 0 while
	// the bootstrap's counts.
	PasswordSet pulumi.IntOutput
	// Policy is the placement policy in force.
	Policy pulumi.StringOutput
	// OnDestroy says what pulumi destroy leaves.
	OnDestroy pulumi.StringOutput
}

// NewCluster makes a cluster. It fails, in the preview already, when the policy can't be
// satisfied by the zones.
func NewCluster(ctx *pulumi.Context, name string, args *ClusterArgs, opts ...pulumi.ResourceOption) (*Cluster, error) {
	if err := args.Spec.Check(); err != nil {
		return nil, err
	}
	c := &Cluster{}
	if err := ctx.RegisterComponentResource("atoll:index:Cluster", name, c, opts...); err != nil {
		return nil, err
	}
	b := &builder{ctx: ctx, name: name, n: names{args.Spec}, c: c, now: args.Now, passwordSet: args.PasswordSet, adopted: args.Adopted, base: slices.Clone(args.Needs)}
	for _, step := range []func() error{b.namespace, b.identity, b.network, b.parts, b.zones, b.bootstrap, b.monitoring} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	if ctx.DryRun() && args.Ask != nil {
		foretell(ctx, c, args)
	}
	c.Policy = pulumi.String(args.Spec.Policy.Format()).ToStringOutput()
	c.OnDestroy = pulumi.String(onDestroy(args.Spec)).ToStringOutput()
	return c, ctx.RegisterResourceOutputs(c, pulumi.Map{"clusterID": c.ClusterID, "password": c.Password, "policy": c.Policy, "onDestroy": c.OnDestroy})
}

func onDestroy(s *config.Spec) string {
	if !s.Storage.Keep {
		return "pulumi destroy deletes the volumes and all data (atoll:storage.keep is false); volumes that were made while it was true leave their disks: see kubectl get pv"
	}
	return "volumes, certificates and the cluster's identity are kept: use pulumi destroy --exclude-protected, after which pulumi up opens the same data again; " +
		"to delete the data, set atoll:storage.keep to false, run pulumi up, then pulumi destroy"
}

// builder holds what the steps of NewCluster share.
type builder struct {
	ctx  *pulumi.Context
	name string
	n    names
	c    *Cluster
	now  func() time.Time
	// passwordSet is ClusterArgs.PasswordSet.
	passwordSet *int
	// adopted is ClusterArgs.Adopted.
	adopted map[string]map[string]string

	base []pulumi.Resource // what every pod needs
	ns   pulumi.Resource
	last pulumi.Resource // after which every zone runs what it should
}

// in returns the options of a child.
func (b *builder) in(more ...pulumi.ResourceOption) []pulumi.ResourceOption {
	opts := []pulumi.ResourceOption{pulumi.Parent(b.c)}
	if b.ns != nil {
		opts = append(opts, pulumi.DependsOn([]pulumi.Resource{b.ns}))
	}
	return append(opts, more...)
}

func (b *builder) namespace() error {
	if b.n.Namespace == "default" {
		return nil // it is there, and is not ours to delete
	}
	ns, err := corev1.NewNamespace(b.ctx, b.name+"-namespace", &corev1.NamespaceArgs{
		Metadata: &metav1.ObjectMetaArgs{Name: pulumi.String(b.n.Namespace), Labels: b.n.labels(),
			Annotations: pulumi.StringMap{takeBack: pulumi.String("true")}},
		// With a namespace goes all that is in it: volumes, and what belongs to others.
	}, pulumi.Parent(b.c), pulumi.Protect(b.n.Storage.Keep), pulumi.RetainOnDelete(true))
	b.ns = ns
	return err
}

// identity makes, once, what must never be made a second time.
func (b *builder) identity() error {
	once := func(suffix, name string, data map[string]string) (*corev1.Secret, error) {
		s, err := corev1.NewSecret(b.ctx, b.name+"-"+suffix, &corev1.SecretArgs{Metadata: b.n.onceMeta(name), Data: onceData(data, b.adopted[name])},
			b.in(pulumi.IgnoreChanges([]string{"data"}), pulumi.Protect(b.n.Storage.Keep), pulumi.AdditionalSecretOutputs([]string{"data"}))...)
		b.base = append(b.base, s)
		return s, err
	}
	// The initial nodes are the first update's nodes for ever: bootstrapping again must ask for the same.
	id, err := once("identity", b.n.identity(), map[string]string{"clusterID": uuid.NewString(), "founders": commas(b.n.allHosts(NodePort))})
	if err != nil {
		return err
	}
	user, err := once("superuser", b.n.superuser(), map[string]string{"username": Superuser, "password": newPassword()})
	if err != nil {
		return err
	}
	seed, err := once("password-seed", b.n.Name+"-password-seed", map[string]string{"seed": string(pki.NewSeed())})
	if err != nil {
		return err
	}
	b.c.ClusterID = pulumi.Unsecret(secretText(id, "clusterID")).(pulumi.StringOutput)
	b.c.Password = b.password(user, seed)
	return nil
}

// onceMeta is the metadata of what is made once. It lacks takeBack: if another stack, or one whose state
// was lost, made the object, Kubernetes refuses to write other values over its own.
func (n names) onceMeta(name string) *metav1.ObjectMetaArgs {
	m := n.meta(name, nil)
	m.Annotations = nil
	return m
}

// onceData returns a Secret's data: what was adopted, else the values given.
func onceData(values, adopted map[string]string) pulumi.StringMapInput {
	in := pulumi.ToStringMap(adopted)
	if adopted == nil {
		in = pulumi.StringMap{}
		for k, v := range values {
			in[k] = pulumi.String(base64.StdEncoding.EncodeToString([]byte(v)))
		}
	}
	return pulumi.ToSecret(in).(pulumi.StringMapInput)
}

// secretText reads a Secret's value back from the resource.
func secretText(s *corev1.Secret, key string) pulumi.StringOutput {
	return s.Data.ApplyT(func(data map[string]string) (string, error) {
		v, err := base64.StdEncoding.DecodeString(data[key])
		if err != nil || len(v) == 0 {
			return "", fmt.Errorf("the Secret lacks %q or it is not base64: it was changed by hand; restore it from a backup", key)
		}
		return string(v), nil
	}).(pulumi.StringOutput)
}

func (b *builder) network() error {
	account, err := corev1.NewServiceAccount(b.ctx, b.name+"-account", &corev1.ServiceAccountArgs{
		Metadata: b.n.meta(b.n.Name, nil), AutomountServiceAccountToken: pulumi.Bool(false)}, b.in()...)
	if err != nil {
		return err
	}
	join, err := corev1.NewConfigMap(b.ctx, b.name+"-join", &corev1.ConfigMapArgs{
		Metadata: b.n.meta(b.n.joinList(), nil), Data: pulumi.StringMap{"join": pulumi.String(commas(b.n.join()))}}, b.in()...)
	if err != nil {
		return err
	}
	b.base = append(b.base, account, join)
	// Over all zones: no drain takes nodes of two zones at once. A node that is not ready never
	// holds up an eviction.
	_, err = policyv1.NewPodDisruptionBudget(b.ctx, b.name+"-budget", &policyv1.PodDisruptionBudgetArgs{
		Metadata: b.n.meta(b.n.Name, nil),
		Spec: &policyv1.PodDisruptionBudgetSpecArgs{MaxUnavailable: pulumi.Int(1), UnhealthyPodEvictionPolicy: pulumi.String("AlwaysAllow"),
			Selector: &metav1.LabelSelectorArgs{MatchLabels: b.n.selector(labelRole, "node")}},
	}, b.in()...)
	if err != nil {
		return err
	}
	return b.networkPolicy()
}

// networkPolicy lets only the cluster's own pods reach the nodes' port; SQL and HTTP are open, and
// guarded by TLS and passwords. Nodes reach each other and DNS, nothing else.
func (b *builder) networkPolicy() error {
	own := &metav1.LabelSelectorArgs{MatchLabels: b.n.selector()}
	ownPeers := networkingv1.NetworkPolicyPeerArray{&networkingv1.NetworkPolicyPeerArgs{PodSelector: own}}
	_, err := networkingv1.NewNetworkPolicy(b.ctx, b.name+"-network", &networkingv1.NetworkPolicyArgs{
		Metadata: b.n.meta(b.n.Name, nil),
		Spec: &networkingv1.NetworkPolicySpecArgs{
			PodSelector: own, PolicyTypes: pulumi.ToStringArray([]string{"Ingress", "Egress"}),
			Ingress: networkingv1.NetworkPolicyIngressRuleArray{
				&networkingv1.NetworkPolicyIngressRuleArgs{From: ownPeers, Ports: policyPorts("TCP", NodePort)},
				&networkingv1.NetworkPolicyIngressRuleArgs{Ports: policyPorts("TCP", SQLPort, HTTPPort)},
			},
			Egress: networkingv1.NetworkPolicyEgressRuleArray{
				&networkingv1.NetworkPolicyEgressRuleArgs{To: ownPeers},
				&networkingv1.NetworkPolicyEgressRuleArgs{Ports: append(policyPorts("UDP", 53), policyPorts("TCP", 53)...)},
			},
		},
	}, b.in()...)
	return err
}

func policyPorts(protocol string, numbers ...int) networkingv1.NetworkPolicyPortArray {
	var out networkingv1.NetworkPolicyPortArray
	for _, p := range numbers {
		out = append(out, &networkingv1.NetworkPolicyPortArgs{Protocol: pulumi.String(protocol), Port: pulumi.Int(p)})
	}
	return out
}

func (b *builder) parts() (err error) {
	b.c.Certificates, err = NewCertificates(b.ctx, b.name+"-certificates", &CertificatesArgs{Spec: b.n.Spec, Now: b.now, Adopted: b.adopted}, b.in()...)
	if err != nil {
		return err
	}
	b.c.Endpoint, err = NewSQLEndpoint(b.ctx, b.name+"-endpoint", &SQLEndpointArgs{Spec: b.n.Spec, Password: b.c.Password}, b.in()...)
	if err != nil {
		return err
	}
	b.base = append(b.base, b.c.Certificates.trust)
	b.base = append(b.base, b.c.Endpoint.services...)
	return nil
}

// retireStep takes nodes out of the cluster that the stack no longer has.
const retireStep = "retire"

// zones makes the zones in the order of the configuration, each after the one before it is back
// in full replication.
func (b *builder) zones() error {
	access, err := b.claimAccess()
	if err != nil {
		return err
	}
	retire, err := newJob(b.ctx, b.name+"-retire", b.n, jobSpec{
		Step: retireStep, Login: true, Bootstrapped: true, Claims: true,
		Args: []string{"node", "retire", "--claims", "--keep=" + commas(b.n.allHosts(NodePort)), "--http=" + commas(b.n.allHosts(HTTPPort)), bootstrappedArg, "--timeout=" + b.n.Timeout.String()},
	}, b.in(pulumi.DependsOn(append(append(access, b.c.Certificates.ZoneSecret(b.n.Zones[0].Name)), b.base...)))...)
	if err != nil {
		return err
	}
	before := pulumi.Resource(retire)
	for _, z := range b.n.Zones {
		after := append([]pulumi.Resource{b.c.Certificates.ZoneSecret(z.Name), before}, b.base...)
		g, err := NewZoneGroup(b.ctx, b.name+"-zone-"+z.Name, &ZoneGroupArgs{Spec: b.n.Spec, Zone: z, After: after}, b.in()...)
		if err != nil {
			return err
		}
		b.c.Zones = append(b.c.Zones, g)
		before = g.Ready
	}
	b.last = before
	return nil
}

// bootstrap creates the cluster, once, and waits until it is whole.
func (b *builder) bootstrap() error {
	first := b.n.Zones[0].Name
	found, err := newJob(b.ctx, b.name+"-found", b.n, jobSpec{
		Step: "found", Identity: true, Password: b.n.superuser(), TLSSecret: b.n.tls(first),
		Args: []string{"init", "--cluster-id=$(ATOLL_CLUSTER_ID)", "--nodes=$(ATOLL_FOUNDERS)", "--later=" + commas(b.n.allHosts(NodePort)), "--certs=" + certsDir,
			"--password-file=" + superuserDir + "/password", "--timeout=" + b.n.Timeout.String()},
	}, b.in(pulumi.DependsOn([]pulumi.Resource{b.last}))...)
	if err != nil {
		return err
	}
	// The steps of later updates know by it that silence is not a first installation. It goes with
	// the StatefulSets when the stack is destroyed: kept volumes are then opened again zone by zone.
	_, err = corev1.NewConfigMap(b.ctx, b.name+"-founded", &corev1.ConfigMapArgs{
		Metadata: b.n.meta(b.n.bootstrapped(), nil), Data: pulumi.StringMap{"founded": pulumi.String("true")},
	}, b.in(pulumi.DependsOn([]pulumi.Resource{found}))...)
	if err != nil {
		return err
	}
	var revisions []string
	for _, g := range b.c.Zones {
		revisions = append(revisions, g.Revision)
	}
	whole, err := newJob(b.ctx, b.name+"-whole", b.n, jobSpec{
		Step: "whole", Trigger: commas(revisions),
		Args: []string{"node", "wait-replicated", "--founded", "--http=" + commas(b.n.allHosts(HTTPPort)), "--updated=" + commas(b.n.allHosts(HTTPPort)), "--timeout=" + b.n.Timeout.String()},
	}, b.in(pulumi.DependsOn([]pulumi.Resource{found}))...)
	if err != nil {
		return err
	}
	b.c.PasswordSet = pulumi.Int(0).ToIntOutput()
	if b.n.PasswordRotation > 1 || b.passwordSet != nil && *b.passwordSet > 0 {
		if whole, err = b.setPassword(whole); err != nil {
			return err
		}
	}
	return b.policy(whole)
}

// policy puts the stack's policy into force, after every zone that it names is there, and waits until
// the data is where it wants it. Tables and databases with a policy of their own are not touched.
func (b *builder) policy(after pulumi.Resource) error {
	args := []string{"policy", "apply", "--for=cluster", "--wait", "--timeout=" + b.n.Timeout.String()}
	if p := inCluster(b.n.Policy); p.IsReady() {
		args = append(args, p.Name)
	} else {
		args = append(args, "--text="+p.Format())
	}
	_, err := newJob(b.ctx, b.name+"-policy", b.n, jobSpec{Step: "policy", Login: true, Args: args}, b.in(pulumi.DependsOn([]pulumi.Resource{after}))...)
	return err
}

// stackPolicy is what a policy that only the stack knows is called in the cluster.
const stackPolicy = "stack"

// inCluster returns a stack's policy under the name that it has in the cluster: a ready policy with
// roles from the stack is another one, and needs a name of its own.
func inCluster(p *policies.Policy) *policies.Policy {
	if p.IsReady() {
		return p
	}
	own := *p
	own.Name = stackPolicy
	return &own
}

func (b *builder) monitoring() error {
	if !b.n.Monitoring {
		return nil
	}
	_, err := NewMonitoring(b.ctx, b.name+"-monitoring", &MonitoringArgs{Spec: b.n.Spec}, b.in()...)
	return err
}
