"""The code of the pages, and its controls. A source file names a piece in a line `// RECIPE NAME`."""
import pathlib
import re

from fence.stores import texts
from frameworks import replicas, transfers
from frameworks.read_replica.pages import count_on_primary
from frameworks.replicas import replaced
from releases import released
from rig import ROOT

PAGE, REFERENCE = "clients/java/README.md", "docs/reference/java.md"
SPRING, SHEDLOCK, REACTOR, KOTLIN = (f"examples/java/{name}.md" for name in ("spring", "shedlock", "reactor", "kotlin"))
REPORTS = f"{ROOT}/examples/spring/src/main/java/shop/ReportService.java"
FILES = [__file__, REPORTS, *(f"{ROOT}/{page}" for page in (PAGE, REFERENCE, transfers.PAGE)),
         *(f"{ROOT}/{recipe}" for recipe in (SPRING, SHEDLOCK, REACTOR, KOTLIN))]


def example(heading, language="java", page=PAGE):
    (code,) = texts.examples(heading, language, page)
    return code


def payments():
    jdbc = example("Protect your writes")
    spring, retry_template = texts.examples("Spring", "java", REFERENCE)
    attempt = spring[spring.index("client.acquire"):spring.index("break;")]
    jpa = replaced(spring, {attempt: example("JPA without Spring")})
    of_library = {"transactions.executeWithoutResult(": "transact(", "SpringFence.fence(": "claim.accept("}
    return {
        "jdbc": jdbc,
        "jdbc without delay": replaced(jdbc, {"1000L << attempt": "0"}),
        "jdbc unclaimed": replaced(jdbc, {"Fence.of(account).run(": "runUnfenced("}),
        "spring": spring,
        "spring unclaimed": replaced(spring, {"SpringFence.fence(lock);": ""}),
        "spring cached": replaced(spring, {"SpringFence.fence(": "claimWithoutClearing("}),
        "spring attempt": attempt,
        "retry template": retry_template,
        "transfer": replaced(transfers.transfer("java"), {"(both)": "(Fence.of(both))"} | of_library),
        "job": replaced(transfers.job("java"), of_library),
        "jpa": jpa,
        "jpa unclaimed": replaced(jpa, {"entities.unwrap(Session.class).doWork(Fence.of(lock)::claim);": ""}),
        "jpa cached": replaced(jpa, {"factory.createEntityManager()": "this.entities",
                                     "::claim);": "::claim); entities.refresh(early);"}),
    }


def locked():
    method, loop, client = texts.examples("Spring", "java", PAGE)
    return {"locked method": method, "locked method control": re.sub(r"@Locked.*", "", method), "locked loop": loop,
            "locked client": replaced(client, {'"10.0.0.1:3362,10.0.0.2:3362,10.0.0.3:3362"': "Store.OPTIONS"})}


def first_steps():
    return {"lock errors": example("HTTP status codes", page=SPRING),
            "locked method with a short wait": replaced(locked()["locked method"], {'"30s"': '"200ms"'}),
            "locked test": example("Test a locked method", page=SPRING),
            "reactor": example("Hold a lock", page=REACTOR)}


def report_service():
    """The example's scheduled method with the guide's schedule, and its writeReport() with the test's slow work."""
    (schedule,) = re.findall(r"`schedule.report=(.+?)`", texts.section("A scheduled job", SPRING))
    source = replaced(pathlib.Path(REPORTS).read_text(), {"${schedule.report}": schedule,
                                                          "= buildReport()": "= buildReport(day)"})
    return re.findall(r"(?ms)^    (?:@Scheduled|void writeReport).*?^    }\n", source)


def jobs():
    client = {'"10.0.0.1:3362,10.0.0.2:3362,10.0.0.3:3362"':
              'new ClientOptions().timeout(Duration.ofSeconds(Long.getLong("timeout", 60)))'}
    often, control_often = {"0 */10 3-4": "* * 3-4"}, {"0 0 3": "* * *"}
    renamed = {"SpringFence.claim(": "SpringFence.fence("}  # the controls are from earlier releases
    earlier = example("Spring and ShedLock", page=f"{released.source('c447fb11')}/{PAGE}")
    scheduled, write_report = report_service()
    shedlock = example("A scheduled job", page=SHEDLOCK)
    shedlock = replaced(shedlock, often | {'"30m"': f'"{replicas.LIMIT_SECONDS}s"'}) + write_report
    billing = replaced(example("Replace the provider", page=SHEDLOCK), client)
    provider = replaced(billing, {"billing/": ""})
    return {
        "billing provider": replaced(billing, {"class Locks": "class BillingLocks"}),
        "shipping provider": replaced(billing, {"class Locks": "class ShippingLocks", "billing/": "shipping/"}),
        "provider": provider,
        "released provider": replaced(earlier, client | {"class Locks": "class ReleasedLocks"}),
        "scheduled": replaced(scheduled, often) + write_report,
        "scheduled control": replaced(replicas.control("Spring", "java"),
                                      control_often | renamed | {"transactions.": "buildReport(null); transactions."}),
        "write report": write_report,
        "count on primary": f"return {count_on_primary('Spring')};",
        "shedlock": shedlock,
        "shedlock unfenced": replaced(shedlock, {"Fence.of(FencelockProvider.currentLock())": "null",
                                                 "SpringFence.fence(fence);": ""}),
        "shedlock control": replaced(replicas.control("Spring", "java", 1),
                                     control_often | renamed | {"jdbc.": "buildReport(null); jdbc."}),
    }


def inserted(source):
    pieces = payments() | locked() | jobs() | {"coroutines": example("Hold a lock", "kotlin", KOTLIN)}
    pieces |= first_steps()
    return re.sub(r"// RECIPE (.+)", lambda found: pieces[found[1]], source)
