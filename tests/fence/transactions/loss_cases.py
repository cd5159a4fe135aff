"""How a block ends after a loss, and whether it may be repeated (clients/transactions.md, "After a loss")."""
BY_DEFAULT, WITH_OPTION, NEVER = "11", "01", "00"


class LossCases:
    def begin_block(self, key="held"):
        self.expect("working", "block", key, f"{self.name}/{key}")

    def take(self, key="held"):
        self.lose(key, f"{self.name}/{key}")

    def expect_end(self, commit, retry, *command):
        self.expect_loss(commit, *command)
        self.expect(retry, "last_retry")

    def repeat(self, work, after_commit=False):
        """Does what a retry loop does, and returns its outcome. `work` loses its lock in the first attempt only."""
        for attempt in range(3):
            self.begin_block()
            outcome = self.player.ask(work(is_first=attempt == 0) or "return")
            if outcome != "lost" or self.player.ask("last_retry")[after_commit] == "0":
                return outcome
        self.fail("the loop does not end")

    def pay_once(self, invoice):
        self.enter("held")
        if self.player.ask("read", f"SELECT count(*) FROM payment WHERE amount = {invoice}") == "0":
            self.insert(invoice)
        self.expect("ok", "return")

    def check_one_payment(self, pay, after_loss=lambda: None, options=(False,)):
        def work(is_first):
            pay()
            if is_first:
                self.take()
                after_loss()

        for after_commit in options:
            self.database.reset()
            self.assertEqual(self.repeat(work, after_commit), "ok" if after_commit else "lost")
            self.assert_payments(10)

    def check_ten_invoices(self, notice_loss):
        def work(is_first):
            for invoice in range(10):
                if is_first and invoice == 3:
                    self.take_away(f"{self.name}/held", self.player.ask("token", "held"))
                    return notice_loss()
                self.pay_once(invoice)

        for after_commit, outcome, paid in (False, "lost", 3), (True, "ok", 10):
            self.database.reset()
            self.assertEqual(self.repeat(work, after_commit), outcome)
            self.assert_payments(*range(paid))

    def pay_without_check(self):
        self.assertEqual(self.pay("held", 10), "ok")

    def test_a_payment_that_checks_is_made_once(self):
        self.check_one_payment(lambda: self.pay_once(10), options=(False, True))

    def test_a_batch_that_polls_its_lock_is_not_called_finished(self):
        def poll():
            self.expect("ok", "await_loss", "held")
            self.expect("0", "is_valid", "held")

        self.check_ten_invoices(poll)

    def test_a_batch_that_stops_at_the_signal_is_not_called_finished(self):
        self.check_ten_invoices(lambda: self.expect("ok", "await_signal", "held"))

    def test_a_payment_without_a_check_is_made_once(self):
        self.check_one_payment(self.pay_without_check)

    def test_a_payment_without_a_check_is_made_once_despite_a_log_line(self):
        self.check_one_payment(self.pay_without_check, lambda: self.expect("ok", "log", "held"))

    def test_a_payment_without_a_check_in_the_applications_transaction_is_made_once(self):
        def pay():
            self.expect("working", "transaction")
            self.expect("ok", "claim", "held", "")
            self.insert(10)
            self.expect("ok", "return")

        self.check_one_payment(pay)

    def test_a_payment_whose_lock_is_lost_before_the_claim_is_repeated(self):
        def work(is_first):
            if is_first:
                self.take()
            return "rethrow" if self.pay("held", 10) == "lost" else None

        self.assertEqual(self.repeat(work), "ok")
        self.assert_payments(10)

    def test_an_interrupted_block_without_a_fence_can_be_repeated(self):
        self.begin_block()
        self.take()
        self.expect("lost", "check", "held")
        self.expect_end("unknown", BY_DEFAULT, "rethrow")

    def test_a_check_that_fails_inside_a_fenced_call_can_be_repeated_after_the_rollback(self):
        self.begin_block()
        self.enter("held")
        self.insert(10)
        self.take()
        self.expect("lost", "check", "held")
        self.expect("lost", "rethrow")
        self.expect_end("unknown|not_committed", BY_DEFAULT, "rethrow")
        self.assert_payments()

    def test_a_block_whose_only_claim_was_refused_can_be_repeated(self):
        self.database.claim(f"{self.name}/held", 2**62)
        self.begin_block()
        self.expect("lost", "fenced", "held", "")
        self.expect_end("not_committed", BY_DEFAULT, "rethrow")
        self.begin_block()
        self.expect("working", "transaction")
        self.expect("lost", "claim", "held", "")
        self.expect("lost", "rethrow")
        self.expect_end("not_committed", BY_DEFAULT, "rethrow")

    def test_a_stale_token_after_a_commit_is_not_repeated_although_its_cause_could_be(self):
        self.begin_block()
        self.pay_without_check()
        self.database.claim(f"{self.name}/held", 2**62)
        self.expect("lost", "fenced", "held", "")
        self.expect_end("committed", WITH_OPTION, "rethrow")

    def test_a_block_that_has_run_to_its_end_is_not_repeated(self):
        for swallowed in [], [("check", "held")], [("fenced", "held", "")]:
            self.begin_block()
            self.take()
            for command in swallowed:
                self.expect("lost", *command)
            self.expect_end("unknown", WITH_OPTION, "return")

    def test_a_healthy_block_succeeds_whatever_it_has_asked(self):
        self.begin_block()
        self.expect("ok", "log", "held")
        self.expect("1", "is_valid", "held")
        self.expect("lost", "check", "held", 3_600_000)
        self.pay_without_check()
        self.expect("ok", "return")
        self.expect("ok", "log", "held")
        self.expect("0", "is_valid", "held")

    def test_a_released_lock_keeps_its_token_and_is_refused_for_good(self):
        self.expect("ok", "release", "a")
        self.expect(str(self.token), "token", "a")
        self.expect("lost", "fenced", "a", "")
        self.expect(NEVER, "last_retry")

    def test_a_lock_that_was_lost_before_its_release_is_an_ordinary_loss(self):
        self.lose()
        self.expect_end("unknown", WITH_OPTION, "release", "a")
        self.expect(str(self.token), "token", "a")
        self.expect("lost", "fenced", "a", "")
        self.expect(BY_DEFAULT, "last_retry")

    def test_a_commit_under_another_lock_counts_for_the_block_around_it(self):
        self.player.ask("grant", "token", f"{self.name}/token", 5)
        for key in "inner", "a", "token":
            self.begin_block()
            self.begin_block("inner")
            self.assertEqual(self.pay(key, 10), "ok")
            self.expect("ok", "return")
            self.take()
            self.expect("lost", "fenced", "held", "")
            self.expect_end("committed", WITH_OPTION, "rethrow")

    def test_an_inner_loss_can_be_repeated_only_inside_the_block_that_has_committed(self):
        for keys, ending in ("inner", []), ("inner", ["wrapped"]), ("held,inner", []):
            self.begin_block()
            self.pay_without_check()
            self.begin_block("inner")
            self.take("inner")
            self.expect("lost", "fenced", keys, "")
            self.expect_end("not_committed", BY_DEFAULT, "rethrow")
            self.expect_end("committed", WITH_OPTION, "rethrow", *ending)

    def test_a_loss_that_the_work_keeps_learns_of_its_blocks_commit_when_that_ends(self):
        for pays, commit, retry in (True, "committed|unknown", WITH_OPTION), (False, "not_committed", BY_DEFAULT):
            self.begin_block()
            if pays:
                self.pay_without_check()
            self.begin_block("inner")
            self.take("inner")
            self.expect("lost", "fenced", "inner", "")
            self.expect_end("not_committed", BY_DEFAULT, "rethrow")
            self.expect("ok", "return")
            self.expect(commit, "last_commit")
            self.expect(retry, "last_retry")

    def test_a_refusal_reports_the_commits_of_all_the_locks_that_its_fence_was_given(self):
        self.assertEqual(self.pay("a", 10), "ok")
        self.lock("b", name=f"{self.name}/b")
        self.take("b")
        self.expect_end("committed", WITH_OPTION, "fenced", "a,b", "")

    def test_an_inner_block_that_has_run_to_its_end_is_not_repeated_by_the_outer_one(self):
        for lost in ["inner"], ["inner", "held"]:
            self.begin_block()
            self.begin_block("inner")
            for key in lost:
                self.take(key)
            self.expect_end("unknown", WITH_OPTION, "return")
            self.expect_end("unknown", WITH_OPTION, "rethrow")

    def test_a_commit_before_a_block_does_not_count_for_it(self):
        self.begin_block("earlier")
        self.assertEqual(self.pay("earlier", 1), "ok")
        self.expect("ok", "return")
        self.begin_block()
        self.take()
        self.expect("lost", "fenced", "held", "")
        self.expect_end("not_committed", BY_DEFAULT, "rethrow")
