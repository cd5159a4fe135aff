/* Decides where tokens continue when a cluster is lost and nobody knows its last token. The token
 * line is 1,000 times the number of milliseconds since 2020. It rises faster than any cluster
 * grants locks, so a counter that starts at or below the line stays below it. New clusters,
 * restores, conversions and replacements all start at the line, so the tokens of each are higher
 * than all earlier tokens. */
#ifndef FL_IDENTITY_TOKEN_LINE_H
#define FL_IDENTITY_TOKEN_LINE_H

#include <stddef.h>
#include <stdint.h>

/* The highest value at which tokens may start. It leaves enough tokens for eight years at a million
 * grants per second. */
#define FL_TOKEN_FLOOR_MAX ((UINT64_C(1) << 53) - (UINT64_C(1) << 48))

/* Returns the token line at the time `wall_ms`, which is in milliseconds since 1970. */
uint64_t fl_token_line(uint64_t wall_ms);

/* The options of the node that writes the first entry of a new cluster. */
struct fl_first_tokens {
    bool is_for_tests; /* `--bootstrap --min-token 0`: tokens start small, not at the line */
    uint64_t min_token;
};

/* Returns the floor for a new cluster, whose first token will be above it. */
uint64_t fl_token_first_floor(struct fl_first_tokens options, uint64_t wall_ms);

/* Computes the floor for a cluster that succeeds a lost one. New tokens must be above *ret_floor.
 * `known` is the highest token or floor that the caller has found. `min_token`, unless it is 0, is
 * the operator's statement that no higher token was granted.
 *
 * Fails with FL_E_INVALID if the clock is not set, or if the floor would be below `known` or would
 * leave too few tokens. `why` then says what to do. */
int fl_token_floor(uint64_t wall_ms, uint64_t known, uint64_t min_token, uint64_t *ret_floor,
                   char *why, size_t why_size);

#endif
