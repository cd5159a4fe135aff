package fencelock

import (
	"context"
	"fmt"
	"regexp"
)

const (
	// A stored token that is this much higher than ours probably comes from another cluster. The tokens of clusters
	// that started ten seconds apart differ by this much, whereas one busy cluster needs many minutes to advance so
	// far.
	otherClusterGap = 10_000_000
	// sqliteSeen is a query that reveals the stored token. SQLite's refusal cannot include a value, and we cannot read
	// query results. The query therefore uses the token in an invalid JSON path, which the error message quotes.
	sqliteSeen = "SELECT json_extract('0', max(token) || ' has been seen') FROM fencelock_fence, (SELECT %s AS name) " +
		"WHERE resource IN (name, CAST(name AS BLOB))"
)

var seenPattern = regexp.MustCompile(`.*\b(\d+) has been seen`)

// staleError returns the *LockLost for a claim that the database has refused. It names the higher token, if that is
// known.
func (f *fence) staleError(ctx context.Context, claim fenceClaim, refusal error) error {
	table := "fencelock_fence"
	if f.store == postgresqlStore {
		table = "fencelock.fence"
	} else if f.store == sqliteStore {
		refusal = f.execute(ctx, fmt.Sprintf(sqliteSeen, sqliteLiteral(claim.resource)))
	}
	seen, details := numberIn(messagesOf(refusal), seenPattern), ""
	if seen > claim.token {
		details = fmt.Sprint(", namely ", seen)
	}
	if seen >= claim.token+otherClusterGap {
		details += ". The token in " + table + " is probably from another cluster, for example because a test wrote it or " +
			"the database is a copy of production: see docs/reference/stores.md#tokens-of-another-cluster"
	}
	return lockLost("%s: the database has seen a higher token than %d%s", claim.resource, claim.token, details).
		WithCommit(NotCommitted)
}
