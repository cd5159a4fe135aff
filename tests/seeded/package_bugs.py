"""The seeded bugs outside C. Each replaces one piece of text in a copy of a package (packages.py).

A table maps the files of a package to their bugs. A bug has a name, the right text and the wrong text."""

GO_SESSION = {
    "internal/session/session.go": [
        ("lease_from_acknowledgement", "false, s.sentAt+Validity", "false, s.now+Validity"),
        ("lease_from_opened", "m.TTL, s.sentAt+Validity", "m.TTL, s.now+Validity"),
        ("no_margin_for_clock_rates", "ttl*99/101", "ttl"),
        ("any_acknowledgement_counts", " && m.Ack.Seq == s.seq", ""),
        ("late_message_revives_lease", "s.now = now\n\ts.checkLease()", "s.now = now\n\tdefer s.checkLease()"),
        ("resume_extends_lease", "// a resume does not extend the lease", "s.leaseEnd = s.sentAt + Validity(m.TTL)"),
        ("late_opening_counts", "!s.IsLive() && s.now >= s.sentAt+Validity(m.TTL)", "false"),
        ("resumes_another_session", "m.SessionID != s.id", "false"),
        ("ignores_end_of_session", "s.end(lossOf(m.Lost, fault.Expired))", ""),
        ("ignores_refused_resume", " || s.IsLive() && fault.Has(err, fault.SessionGone)", ""),
        ("no_timer_for_lease_end", "dueIf(!s.isInDoubt, s.leaseEnd)", "clock.Never"),
        ("ignores_loss", "s.lost(s.requests[m.Lost.RequestID], m.Lost)", ""),
        ("assumes_offer_of_promises", "s.offersPromises = m.PromisesReleases", "s.offersPromises = true"),
        ("ignores_promise", "s.promised(s.requests[m.Promised.RequestID])", ""),
        ("promise_ends_silence", "m.Released != nil || m.Error", "m.Released != nil || m.Promised != nil || m.Error"),
        ("heartbeat_overtakes_promise", "s.sendUnsentIf(s.isPromised)", ""),
        ("stays_without_leader", 'm.Error.Reason == "NO_LEADER" && !s.isCloseSent', "false"),
    ],
    "internal/session/request.go": [
        ("holder_outlasts_lease", "if r.is(held) || r.is(releasing) &&", "if r.is(releasing) &&"),
        ("grant_in_doubt_counts", "case s.isInDoubt: // after", "case false: // after"),
        ("overdue_grant_counts", "!s.isOverdue() || s.isPromptTry(r)", "true"),
        ("keeps_cancelled_grant", "case r.is(cancelling):\n\t\ts.returnGrant(r)", "case r.is(cancelling):"),
        ("keeps_unlisted_lock", "s.lose(r, r.lossIfUnlisted(), nil)", ""),
        ("releases_locks_of_others", "id > s.firstID && id <= s.lastID", "true"),
        ("grant_without_token_counts", "wire.Token(answer.Token, answer.FastToken) == 0", "false"),
        ("fast_release_accepts_promise", "s.offersPromises && r.Grant.Token != 0", "s.offersPromises"),
        ("withdrawal_accepts_promise", "!r.needsWithdrawal && r.GiveUp == 0", "r.GiveUp == 0"),
        ("give_up_accepts_promise", " && r.GiveUp == 0", ""),
        ("promise_ends_release", "r.Owner = nobody{}", "r.Owner = nobody{}\ns.finish(r, nil)"),
        ("answers_again_after_promise", "r.Owner = nobody{}", ""),
        ("acquire_overtakes_promise", "r.HasOvertaken = s.hasOvertaken(r, err)", ""),
    ],
}

GO_LEASE = {
    "internal/pure/lease.go": [
        ("grant_from_answer", "*answer, sent+session", "*answer, clock.Now()+session"),
        ("grant_without_margin", "session.Validity(answer.Waited+answer.Lease)", "answer.Waited+answer.Lease"),
        ("extension_from_answer", "until = sent + session", "until = max(sent, clock.Now()) + session"),
        ("extension_without_margin", "session.Validity(answer.Left)", "answer.Left"),
        ("survives_refused_extension", "l.until = 0", ""),
        ("found_in_any_mode", "held.Mode != part.Mode || held.Limit != part.Limit", "false"),
    ],
}

GO_CLAIM = {
    "fence_send.go": [
        ("accepts_stale_token", "case hasSQLCode(err, f.store.stale):",
         "case hasSQLCode(err, f.store.stale):\nreturn nil\ncase false:"),
        ("needs_no_transaction", "range probes {", "range probes[:0] {"),
        ("claims_first_name_only", "f.joinPostgresql(ctx, f.claims)", "f.joinPostgresql(ctx, f.claims[:1])"),
    ],
    "fenced.go": [
        ("writer_only_checks", 'm.Name, token, m.Mode == "shared"', "m.Name, token, true"),
    ],
}

PYTHON_CLAIM = {
    "_fence.py": [
        ("needs_no_transaction", "not has_postgresql_transaction(self.connection)", "False"),
        ("claims_first_name_only", "execute, self.claims, mark", "execute, self.claims[:1], mark"),
        ("writer_only_checks", 'token, mode == "shared")', "token, True)"),
    ],
    "_fence_sending.py": [
        ("accepts_stale_token", "await _explain(POSTGRESQL, execute, suspects, error, limit_ms)", "return"),
    ],
}

NODE_CLAIM = {
    "fence.js": [
        ("accepts_stale_token", "throw yield* staleError(store, sql.failedClaim(store, claims, error), error)",
         "return"),
        ("needs_no_transaction", "mayLeaveTransaction ? PROBE : [POSTGRESQL_PROBE]", "[]"),
        ("claims_first_name_only", "this.#claims, wait = this.#wait ?? limitOf",
         "[this.#claims[0]], wait = this.#wait ?? limitOf"),
    ],
    "fence-stores.js": [
        ("writer_only_checks", 'name, token, isShared: mode === "shared"', "name, token, isShared: true"),
    ],
}

JAVA_CLAIM = {
    "dev/fencelock/Dialect.java": [
        ("accepts_stale_token", "throw StaleToken.error(this, executor, claim, error);", "return;"),
    ],
    "dev/fencelock/Fence.java": [
        ("needs_no_transaction", "if (store != FenceStore.SQLITE)", "if (false)"),
        ("accepts_auto_commit", "throw FenceException.noTransaction(null);\n            sendOn(", ";\nsendOn("),
        ("claims_first_name_only", "(connection), claims, past", "(connection), claims.subList(0, 1), past"),
        ("writer_only_checks", "member.mode() != Mode.EXCLUSIVE", "true"),
    ],
}

SPRING = {
    "dev/fencelock/spring/PersistenceContexts.java": [
        ("drops_pending_changes", "PendingChanges.refuse(session);", ""),
        ("keeps_cached_entities", "session.clear();", ""),
    ],
    "dev/fencelock/spring/SessionWatch.java": [
        ("commits_without_lost_change", "checkEach(DetachedEntity::beforeCommit);", ""),
        ("saves_outdated_entity", "beforeMerge(merging, entity);", "return;"),
    ],
}

SQLALCHEMY = {
    "_session_claims.py": [
        ("keeps_cached_objects", "changes\n        self._versions.remember(session)\n        session.expire_all()", ""),
    ],
    "_fence_sqlalchemy.py": [
        ("accepts_earlier_changes", "(session.dirty or session.deleted) and not claims.covers(fence)", "False"),
    ],
}
