package pure

import (
	"context"
	"sort"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/placement"
	"github.com/fencelock/fencelock/clients/go/internal/rpc"
	"github.com/fencelock/fencelock/clients/go/internal/settings"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// Between two reads of the table, while a cluster fails.
var renewalBackoff = clock.Backoff{Least: 125 * time.Millisecond, First: 250 * time.Millisecond, Most: 4 * time.Second}

// scope is a name, or all names with a prefix.
type scope struct {
	text     string
	isPrefix bool
}

// homes returns the clusters that may grant these names, and a channel that is closed when that may have changed.
func (c *client) homes(names scope) (homes []*cluster, changed <-chan struct{}) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.table == nil {
		return []*cluster{c.configured}, c.newHomes
	} else if !names.isPrefix {
		return []*cluster{c.placed[c.table.Home(names.text)]}, c.newHomes
	}
	for i, isHome := range c.table.Homes(names.text) {
		if isHome {
			homes = append(homes, c.placed[i])
		}
	}
	sort.Slice(homes, func(i, j int) bool { return homes[i].id < homes[j].id })
	return homes, c.newHomes
}

func (c *client) home(name string) (*cluster, <-chan struct{}) {
	homes, changed := c.homes(scope{text: name})
	return homes[0], changed
}

func (k *cluster) isAmong(clusters []*cluster) bool {
	for _, other := range clusters {
		if other == k {
			return true
		}
	}
	return false
}

func (c *client) noteNewHomes() {
	close(c.newHomes)
	c.newHomes = make(chan struct{})
}

func (c *client) withID(id string) *cluster {
	for _, k := range c.clusters {
		if k.id == id {
			return k
		}
	}
	return nil
}

// ---- Which cluster answers ----

func (k *cluster) Endpoints() (endpoints []string) {
	k.locked(func() { endpoints = k.endpoints })
	return endpoints
}

func (k *cluster) ID() (id string) {
	k.locked(func() { id = k.id })
	return id
}

func (k *cluster) Failed() { k.locked(k.noteFailure) }

func (k *cluster) Meet(lineage []string, version uint64) bool {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	id := lineage[0]
	if k.id == "" {
		k.id = id
	}
	// Only a table names the successor of a cluster in it: names may have moved since the backup.
	if k.withID(id) == nil && k.table.WithID(k.id) < 0 && k.isSucceededBy(lineage) {
		k.become(id)
	}
	// An outdated stranger must not hide the newer table of another endpoint.
	if version > k.announced || version != 0 && k.id == id {
		k.announced = version
	}
	if k.id != id {
		k.noteFailure()
		return false
	}
	for _, predecessor := range lineage[1:] {
		k.past[predecessor] = true
	}
	if k == k.configured {
		k.source = k // the nearest
	}
	if k.hasNews() {
		k.renewTable()
	}
	return true
}

// Two restores of one lost cluster share a predecessor. The way back would lower tokens.
func (k *cluster) isSucceededBy(lineage []string) bool {
	for _, predecessor := range lineage[1:] {
		if predecessor == k.id || k.past[predecessor] {
			return !k.past[lineage[0]]
		}
	}
	return false
}

// The successor does not know the session: its locks are lost, and its waits open a new one.
func (k *cluster) become(successor string) {
	k.past[k.id], k.id = true, successor
	for _, s := range []*stream{k.current, k.kept} {
		if s != nil && s.link != nil {
			s.link.Close()
		}
	}
	k.streams.Switch()
	k.queries.Switch()
	k.noteNewHomes()
}

// ---- The table ----

// A cluster that does not serve may have new endpoints or a successor, or have lost its names.
func (k *cluster) noteFailure() {
	if k.source == k && k.table != nil {
		next := k.table.WithID(k.id) + 1
		k.source = k.placed[next%len(k.placed)]
		if next == len(k.placed) && k.table.WithID(k.configured.id) < 0 {
			k.source = k.configured // a restored table lacks it
		}
	}
	k.renewTable()
}

func (k *cluster) hasNews() bool {
	return k.announced > 0 && (k.table == nil || k.announced > k.table.Version)
}

// readNews reads a newer table that the cluster has announced: a prefix may have more homes than are known.
func (k *cluster) readNews(ctx context.Context) error {
	var hasNews bool
	if k.locked(func() { hasNews = k.hasNews() }); !hasNews {
		return nil
	}
	return k.readTable(ctx, k.Timeout, func() *cluster { return k })
}

func (k *cluster) renewTable() {
	if k.reading == nil && (k.source != k || k.hasNews()) && k.renewal.begin(renewalBackoff) {
		if k.source.startReading(); k.hasNews() {
			k.startReading()
		}
	}
}

// One read serves all requests, and leaves them most of their time.
func (k *cluster) startReading() <-chan struct{} {
	if k.reading == nil {
		k.reading = make(chan struct{})
		go func() {
			_ = k.readTable(k.connections, k.Timeout/4, func() *cluster { return k })
			k.locked(func() {
				close(k.reading)
				k.reading = nil
			})
		}()
	}
	return k.reading
}

func (c *client) tableSource() (source *cluster) {
	c.locked(func() { source = c.source })
	return source
}

func (c *client) readTable(ctx context.Context, timeout time.Duration, source func() *cluster) error {
	return c.newRoute(nil, timeout).repeat(ctx, source, func(ctx context.Context, k *cluster, link *rpc.Link) error {
		answer, err := rpc.Call[wire.Placement](ctx, link, rpc.GetPlacement, wire.Empty{})
		if err != nil {
			return err
		}
		if err := k.learn(answer); err != nil {
			return fault.New(fault.Protocol, "", "cannot use the placement table: %v", err)
		}
		return nil
	})
}

func (k *cluster) learn(answer *wire.Placement) error {
	if answer.Table == "" {
		return nil
	}
	table, err := placement.Parse(answer.Table)
	if err != nil {
		return err
	}
	endpoints := make([][]string, len(table.Clusters))
	for i, entry := range table.Clusters {
		if endpoints[i], _, err = settings.ParseEndpoints(entry.Endpoints); err != nil {
			return err
		}
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	if k.id == "" { // release 0.1.0 sends no header
		k.id = answer.ClusterID
	}
	if !k.isClosed && k.isNextTable(table, answer.ClusterID) {
		k.useTable(table, endpoints)
	}
	return nil
}

// Some clusters may have an older table, and a stranger has that of another service.
func (c *client) isNextTable(table *placement.Table, sender string) bool {
	switch own := c.configured.id; {
	case table.WithID(sender) < 0 && c.withID(sender) == nil:
		return false // restored, but not entered: its table may never have been committed
	case c.table == nil:
		return sender == own || table.WithID(own) >= 0
	case table.ID == c.table.ID:
		return table.Version > c.table.Version
	default:
		return sender == own
	}
}

func (c *client) useTable(table *placement.Table, endpoints [][]string) {
	var placed []*cluster
	for i, entry := range table.Clusters {
		k := c.clusterFor(table, entry)
		if k != c.configured {
			k.endpoints = endpoints[i]
		} else if k.id != entry.ID { // else the application has chosen its endpoints
			k.endpoints = append(endpoints[i], c.Endpoints...)
		}
		if k.renewal = (pacing{}); k.id != entry.ID {
			k.become(entry.ID)
		}
		placed = append(placed, k)
	}
	c.table, c.placed = table, placed
	c.noteNewHomes()
}

// clusterFor returns the known cluster, the one that it replaces, or a new one.
func (c *client) clusterFor(table *placement.Table, entry placement.Cluster) *cluster {
	if known := c.withID(entry.ID); known != nil {
		return known
	}
	if old := c.table.Named(entry.Name); old >= 0 && table.WithID(c.placed[old].id) < 0 {
		return c.placed[old]
	}
	return c.addCluster(entry.ID, nil)
}

// pacing is a series of pauses that all requests share. They grow while their cause lasts.
type pacing struct {
	failures int
	end      clock.Time
}

// begin says whether a new pause has begun.
func (p *pacing) begin(backoff clock.Backoff) bool {
	now := clock.Now()
	if now < p.end {
		return false
	}
	if now > p.end+backoff.Most {
		p.failures = 0
	}
	p.end = now + backoff.Pause(p.failures)
	p.failures++
	return true
}
