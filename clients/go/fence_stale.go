package fencelock

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

const (
	// Clusters that started ten seconds apart differ by this much. One busy cluster needs many minutes for it.
	otherClusterGap = 10_000_000
	// SQLite's refusal cannot contain a value, and we cannot read results. The error for this invalid path quotes the token.
	sqliteSeen = "SELECT json_extract('0', max(token) || ' has been seen') FROM fencelock_fence, (SELECT %s AS name) " +
		"WHERE resource IN (name, CAST(name AS BLOB))"
)

var seenPattern = regexp.MustCompile(`.*\b(\d+) has been seen`)

// staleError says why the store has refused a token.
func (f *fence) staleError(ctx context.Context, claim fenceClaim, refusal error) error {
	table := "fencelock_fence"
	if f.store == postgresqlStore {
		table = "fencelock.fence"
	} else if f.store == sqliteStore {
		refusal = f.execute(ctx, fmt.Sprintf(sqliteSeen, sqliteLiteral(claim.resource)))
	}
	seen, details := seenIn(refusal), ""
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

// seenIn finds the store's token in the kit's message. 0: unknown.
func seenIn(err error) (seen uint64) {
	for ; err != nil && seen == 0; err = errors.Unwrap(err) {
		if found := seenPattern.FindStringSubmatch(err.Error()); found != nil {
			seen, _ = strconv.ParseUint(found[1], 10, 64)
		}
	}
	return seen
}
