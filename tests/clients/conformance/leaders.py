"""The scenarios for lead() (docs/guide/leaders.md). scenarios.py runs them."""
import time

SCENARIOS = []
scenario = SCENARIOS.append
SEVERAL_PAUSES = 3  # seconds in which a wrong package would compete again


def lead(s, **options):
    """Returns the client, its call, and the token of the first term."""
    client = s.client(name="leader")
    call = client("lead", name=s.name, **options)
    return client, call, call.next("began").number("token")


def close(client, call):
    closing = client("close")
    call.next("stopping")
    call("finish", how="return").ok()
    closing.ok()
    call.answer()


def holders(s):
    return [holder["token"] for holder in s.service.operator("describe", s.name)["holders"]]


def logged(s, words):
    return [line for line in s.interpreter.log if words in line and s.name.rpartition("/")[0] in line]


@scenario
def lead_competes_again_only_when_its_lost_work_has_ended(s):
    client = s.client()
    call = client("lead", name=s.name)
    first = call.next("began")
    s.force_release(first["token"])
    call.next("stopping")
    time.sleep(SEVERAL_PAUSES)
    if not first.number("is_go"):
        s.wait_for(lambda: logged(s, "its work still runs"), "a warning")
    assert (holders(s), call.received("began"), call.received("stopping")) == ([], [], [])
    call("finish", how="check" if first.number("is_go") else "fail").ok()
    assert call.next("began").number("token") > first.number("token")
    s.wait_for(lambda: logged(s, "taken by an operator"), "the cause in the log")
    close(client, call)


@scenario
def lead_is_observed_and_excludes_an_election(s):
    client, call, token = lead(s, value="10.0.0.1:80")
    other = s.client()
    other("observe", name=s.name).next("leader").has(client="leader", token=token, value="10.0.0.1:80")
    election = other("elect", name=s.name).ok()
    s.await_waiters(other, 1)
    call("finish", how="check").ok()
    election.await_term()
    s.await_waiters(other, 1)
    assert call.received("began") == []
    election("close").ok()
    call.next("began")
    close(client, call)


@scenario
def lead_takes_a_return_for_a_resignation(s):
    client = s.client()
    call = client("lead", name=s.name)
    first = call.next("began")
    call("finish", how="return").ok()
    if not first.number("is_go"):
        assert call.next("began").number("token") > first.number("token")
        s.wait_for(lambda: logged(s, "its work has returned"), "the cause in the log")
        close(client, call)
    call.ok()
    assert holders(s) == []


@scenario
def lead_releases_and_ends_with_the_error_of_its_work(s):
    _, call, _ = lead(s)
    call("finish", how="fail").ok()
    assert "a bug" in call.answer()["message"], call.result
    assert holders(s) == []


@scenario
def lead_keeps_its_lock_in_a_close_until_the_work_has_ended(s):
    client, call, token = lead(s)
    closing = client("close")
    call.next("stopping")
    time.sleep(.5)
    assert holders(s) == [token] and call.queue("answer").empty()
    call("finish", how="return").ok()
    closing.ok()
    call.answer()
    assert holders(s) == []


@scenario
def lead_tells_cancelled_work_once_and_waits_for_it(s):
    client, call, token = lead(s)
    if call("cancel").answer().get("type") == "Unsupported":
        close(client, call)
        return
    call.next("stopping")
    call("cancel").ok()
    assert holders(s) == [token]
    s.force_release(token)
    time.sleep(.5)
    assert call.received("stopping") == [] and call.queue("answer").empty()
    call("finish", how="return").ok()
    call.answer()
    assert (holders(s), call.received("began")) == ([], [])


@scenario
def lead_leaves_the_queue_when_it_is_cancelled_or_closed(s):
    other = s.client()
    s.acquire(other).ok()
    for cancels in True, False:
        client = s.client()
        call = client("lead", name=s.name)
        s.await_waiters(other, 1)
        if not cancels or call("cancel").answer().get("type") == "Unsupported":
            client("close").ok()
        call.answer()
        s.await_waiters(other, 0)
        assert call.received("began") == []


@scenario
def lead_stops_work_that_makes_no_progress(s):
    client, call, _ = lead(s, max_hold=2000)
    call.next("stopping")
    call("finish", how="return").ok()
    call.next("began")
    close(client, call)


@scenario
def lead_outlasts_a_refusal_and_logs_it_once(s):
    permit, client = s.acquire(s.client(), permits=2).ok(), s.client()
    call = client("lead", name=s.name)
    s.wait_for(lambda: logged(s, ""), "the refusal in the log")
    time.sleep(SEVERAL_PAUSES)
    permit("release").ok()
    assert call.next("began").number("is_go") or len(logged(s, "cannot become the leader")) == 1, logged(s, "")
    close(client, call)


@scenario
def lead_ends_with_an_error_of_its_configuration(s):
    client = s.client()
    client("lead", name="").fails("InvalidArgument", field="name")
    client("lead", name=s.name, value="v" * 1025).fails("InvalidArgument", field="value")
    client("lead", name="forbidden").fails("PermissionDenied")
