"""What fenced() and claim() do with a session of SQLAlchemy that is already in use (docs/reference/python.md)."""

REFUSED = "fence IN_TRANSACTION"


class SessionCases:
    """The player's `orm CODE` evaluates Python with `session`, and after `load` with its `invoice` and a `new` one."""

    def tearDown(self):
        if not self.player.depth:
            self.orm("session.rollback()")
        super().tearDown()

    def orm(self, code):
        self.expect("ok", "orm", code)

    def load(self, is_paid):
        self.expect(str(is_paid), "load")

    def load_before_another_holder_pays(self):
        if self.database.name == "mysql":
            self.orm("session.connection(execution_options={'isolation_level': 'READ COMMITTED'})")
        self.load(False)
        self.database.pay_invoice(self.name, 1)
        self.load(False)  # the cached object

    def test_a_transaction_that_has_only_read_is_taken_over_and_read_again(self):
        self.load_before_another_holder_pays()
        self.enter()
        self.load(True)
        self.insert(2)
        self.assert_payments(1)
        self.expect("ok", "return")
        self.assert_payments(1, 2)
        self.assert_highest(self.name, self.token)

    def test_a_transaction_that_was_taken_over_rolls_back_and_refuses_a_stale_token(self):
        self.load(False)
        self.enter()
        self.insert(1)
        self.expect("thrown", "throw")
        self.load(False)
        self.database.claim(self.name, self.token + 1)
        self.expect_loss("not_committed", "fenced", "a", "")
        self.assert_payments()

    def test_an_outdated_snapshot_is_refused_and_the_next_attempt_is_current(self):
        if self.database.name == "sqlite":  # its driver keeps none
            return
        self.orm("session.connection(execution_options={'isolation_level': 'REPEATABLE READ'})")
        self.load(False)
        self.database.pay_invoice(self.name, 1)
        self.expect("error .*(could not serialize|repeat the transaction).*", "fenced", "a", "")
        self.enter()
        self.load(True)

    def test_changes_of_objects_are_refused_and_kept(self):
        changes = {"setattr(invoice, 'paid', True)": [True], "session.delete(invoice)": [],
                   "session.add(new)": [False, False]}
        for change, expected in changes.items():
            for flush in "None", "session.flush()":
                self.load(False)
                self.orm(change)
                self.orm(flush)
                self.expect(REFUSED, "fenced", "a", "")
                self.orm("session.commit()")
                self.assertEqual(self.database.query("SELECT paid FROM invoice"), expected)
                self.orm("session.close()")
                self.database.reset()

    def test_a_write_by_a_statement_is_neither_lost_nor_committed_early(self):
        self.insert(1)
        self.expect("working" if self.database.name == "mysql" else REFUSED, "fenced", "a", "")
        self.assert_payments()
        self.expect("ok", "return" if self.player.depth else "commit")
        self.assert_payments(1)

    def test_a_transaction_of_the_application_is_refused_with_advice(self):
        self.expect("working", "transaction")
        self.load(False)
        self.expect(REFUSED, "fenced", "a", "")
        self.expect(r".*fencelock.claim\(session, lock\).*", "last_refusal")
        self.expect("ok", "return")
        self.orm("session.begin_nested()")
        self.expect(REFUSED, "fenced", "a", "")

    def lose_and_lock_again(self):
        self.lose()
        self.lock("again")
        self.lock("other", name=self.name + "/other")

    def assert_refused_until_the_rollback(self):
        for key in "again", "other":
            self.expect(REFUSED, "claim", key, "")
            self.expect(REFUSED, "fenced", key, "")
            self.expect(r".*session.rollback\(\).*", "last_refusal")
        self.orm("session.rollback()")
        self.expect("ok", "claim", "again", "")
        self.insert(2)
        self.expect("ok", "commit")
        self.assert_payments(2)
        self.assertEqual(self.database.query("SELECT paid FROM invoice"), [False])

    def test_the_work_of_a_lost_hold_is_not_committed_under_a_later_claim(self):
        self.expect("ok", "claim", "a", "")
        self.insert(1)
        self.lose_and_lock_again()
        self.assert_refused_until_the_rollback()

    def test_what_a_lost_hold_has_added_after_its_commit_is_not_committed_under_a_later_claim(self):
        self.load(False)
        self.expect("ok", "claim", "a", "")
        self.expect("ok", "commit")
        self.orm("session.add(new)")
        self.lose_and_lock_again()
        self.assert_refused_until_the_rollback()

    def test_a_claim_through_the_connection_refuses_the_transaction_of_a_lost_hold(self):
        if self.driver == "sqlalchemy-session":
            claim = f"fencelock.claim(session.connection().exec_driver_sql, locks[{{!r}}], {self.database.name!r})"
            self.orm(claim.format("a"))
            self.lose_and_lock_again()
            self.expect("fence IN_TRANSACTION", "orm", claim.format("again"))
            self.orm("session.rollback()")
            self.orm(claim.format("again"))
            self.orm("session.rollback()")

    def test_a_transaction_outlives_a_released_hold_only_for_other_resources(self):
        self.expect("ok", "claim", "a", "")
        self.expect("ok", "release", "a")
        self.lock("again")
        self.lock("other", name=self.name + "/other")
        self.expect("ok", "claim", "other", "")
        self.expect(REFUSED, "claim", "again", "")

    def test_a_claim_with_the_session_reads_again_and_keeps_its_changes(self):
        self.load_before_another_holder_pays()
        self.orm("session.add(new)")
        self.expect("ok", "claim", "a", "")
        self.load(True)
        self.orm("setattr(invoice, 'paid', False)")
        self.expect("ok", "claim", "a", "")
        self.expect("ok", "commit")
        self.assertEqual(self.database.query("SELECT paid FROM invoice"), [False, False])

    def test_a_change_from_before_the_claim_does_not_overwrite_a_payment(self):
        self.load(False)
        self.orm("session.rollback()")
        self.database.pay_invoice(self.name, 1)
        for change in "setattr(invoice, 'paid', False)", "session.delete(invoice)":
            self.orm(change)
            for call in "claim", "claim", "fenced":
                self.expect(REFUSED, call, "a", "")
                self.expect(r".*session.rollback\(\).*", "last_refusal")
            self.orm("session.rollback()")
        self.expect("ok", "claim", "a", "")
        self.load(True)

    def test_the_claim_of_another_lock_needs_a_flush_of_earlier_changes(self):
        self.lock("other", name=self.name + "/other")
        self.expect("ok", "claim", "a", "")
        self.load(False)
        self.orm("setattr(invoice, 'paid', True)")
        self.expect(REFUSED, "claim", "other", "")
        self.orm("session.flush()")
        self.expect("ok", "claim", "other", "")
        self.load(True)

    def test_each_transaction_of_the_hold_is_claimed(self):
        self.expect("ok", "claim", "a", "")
        self.orm("session.rollback()")
        self.insert(1)
        self.expect("ok", "commit")
        self.assert_highest(self.name, self.token)
        self.database.claim(self.name, self.token + 1)
        self.expect("lost", "orm", "session.connection()")
        for command in "load", "commit":  # PostgreSQL has aborted the transaction
            self.expect("fence NO_TRANSACTION" if self.database.name == "postgresql" else "lost", command)

    def test_a_lost_hold_refuses_the_session_until_its_release(self):
        self.expect("ok", "claim", "a", "")
        self.expect("ok", "commit")
        self.load(False)
        self.orm("session.rollback()")
        self.lose()
        self.orm("session.add(new)")
        self.expect("lost", "commit")
        self.orm("session.rollback()")
        self.expect("lost", "load")
        self.orm("session.rollback()")
        self.expect("lost", "release", "a")
        self.load(False)

    def test_a_claim_outlives_its_savepoint(self):
        self.orm("session.begin_nested()")
        self.expect("ok", "claim", "a", "")
        rollback = "session.get_nested_transaction().rollback()"
        if self.driver == "sqlalchemy-async":  # in 1.4, the wrapper of a savepoint does not outlive its variable
            rollback = f"session.run_sync(lambda session: {rollback})"
        self.orm(rollback)
        self.insert(1)
        self.expect("ok", "commit")
        self.assert_highest(self.name, self.token)

    def test_a_block_can_follow_a_claim_of_the_same_hold(self):
        self.expect("ok", "claim", "a", "")
        self.expect("ok", "commit")
        self.assertEqual(self.pay("a", 1), "ok")
        self.assert_payments(1)

    def test_an_object_that_is_attached_later_is_read_again(self):
        self.load(False)
        self.orm("session.close()")
        self.database.pay_invoice(self.name, 1)
        self.enter()
        self.orm("session.add(invoice)")
        self.load(True)

    def test_an_object_that_is_attached_later_keeps_its_changes(self):
        self.load(False)
        self.orm("session.close()")
        self.orm("setattr(invoice, 'paid', True)")
        self.expect("ok", "claim", "a", "")
        self.orm("session.add(invoice)")
        self.expect("ok", "commit")
        self.assertEqual(self.database.query("SELECT paid FROM invoice"), [True])
