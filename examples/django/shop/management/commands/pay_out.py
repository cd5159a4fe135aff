import logging

import fencelock
from django.core.management import BaseCommand, CommandError
from django.db import connection

from shop.models import Payout
from shop.payouts import pay_out

log = logging.getLogger(__name__)


class Command(BaseCommand):
    help = "Sends each payout that is open or was cut short."

    def handle(self, **options: object) -> None:
        failed = []
        for payout_id in Payout.objects.filter(state__in=["open", "sending"]).values_list("id", flat=True):
            try:
                pay_out(payout_id)
            except fencelock.LockTimeout:
                pass  # another replica has this payout
            except Exception:
                log.exception("payout %d failed", payout_id)
                failed.append(payout_id)
                if not connection.in_atomic_block:
                    connection.close()  # it may be broken
        if failed:
            raise CommandError(f"the next run will retry the failed payouts: {failed}")
