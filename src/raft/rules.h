/* Rules that work around limitations of libraft. raft/README.md says what goes wrong
 * without each rule, and tests/seeded contains the engine without it. */
#ifndef FL_RAFT_RULES_H
#define FL_RAFT_RULES_H

/* name, number in raft/README.md, description */
#define FL_RULE_TABLE(X)                                                                           \
    X(OLD_TERM, "1",                                                                               \
      "the engine, not libraft, answers requests of an older term, and marks the answer as old")   \
    X(SPLIT_CHANGE, "2", "each configuration change is passed to libraft in a separate append")    \
    X(CONFIRM_CHANGE, "2b",                                                                        \
      "an older configuration change is confirmed before a newer one is appended")                 \
    X(STALE_WRITE, "3", "a completed write counts only for entries that are still in the log")     \
    X(OWN_ENTRY, "4", "a leader changes members only after an entry of its own term is committed") \
    X(TRIM, "5", "an append that starts before our log is trimmed to start at our snapshot")       \
    X(PREVOTE_TERM, "6", "a pre-candidate with an older term gets our term")                       \
    X(STALE_REJECTION, "7", "a rejection of entries that were acknowledged is ignored")            \
    X(INSTALL_ONCE, "8", "a snapshot that arrives during an installation is ignored")              \
    X(INSTALL_COMMIT, "8b", "the commit index does not advance during an installation")            \
    X(ONE_TRANSFER, "9", "each peer gets only one snapshot transfer at a time")                    \
    X(INSTALL_TIMEOUT, "9b", "the leader soon checks whether a server still needs its snapshot")   \
    X(OWN_SNAPSHOT, "10", "an own snapshot that is older than an installed one is dropped")        \
    X(LATE_VOTE, "11", "only a candidate handles vote results")                                    \
    X(UNAWARE_VOTER, "12", "a server votes even if it does not know yet that it is a voter")       \
    X(LAST_CHANGE, "12b",                                                                          \
      "the next configuration change waits until each working voter has the last one")             \
    X(SINGLE_VOTER, "13",                                                                          \
      "no change leaves fewer than three voters; a single voter starts in a new term")             \
    X(CONFLICT_HINT, "14", "a rejection skips the whole conflicting term")                         \
    X(CHECK_MESSAGE, "15",                                                                         \
      "invalid messages, and those of a second leader in our term, are dropped")                   \
    X(CATCH_UP, "16", "a server that is up to date is promoted without a catch-up")                \
    X(TRANSFER_WAIT, "17", "a transfer waits until a majority and its target write an entry")      \
    X(SUCCESSOR, "17b", "leadership is never transferred to a silent voter")                       \
    X(OWN_TICK, "18", "the engine decides when a leader ticks")                                    \
    X(LOST_LEADER, "19", "after a crash of the leader, the voters start elections in turn")        \
    X(VOTE_WRITE, "20", "a vote counts, and is answered, only when it is durable")                 \
    X(RETRY_PRE_VOTE, "21", "a candidate whose time runs out returns to the pre-vote")             \
    X(SLOW_VOTE, "22", "a vote counts however late, and its writer joins no new election")         \
    X(SEND_ONCE, "23", "a server gets each entry once, until it rejects an append")                \
    X(OTHER_HISTORY, "24", "entries and snapshots that contradict committed entries are refused")

enum fl_rule {
#define X(name, number, sentence) FL_RULE_##name,
    FL_RULE_TABLE(X)
#undef X
        FL_RULE_COUNT,
};

#endif
