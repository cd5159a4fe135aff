"""The manual's recipe for Django REST framework: a worker pays an invoice while a request waits for its lock."""
import unittest

from fence.stores import postgresql_shop as shop, texts
from frameworks.migrations import case, projects
from rig import throw_away_node

(RECIPE,) = texts.examples("Django REST framework", "python", "examples/python/django-views.md")
LATE_CLAIM = RECIPE.partition("    def update")[0] + """
    def perform_update(self, serializer):
        with client.lock("account/7", wait=30) as lock, fencelock.fenced(connection, lock):
            serializer.save()"""
SETTINGS = """from settings import *
INSTALLED_APPS += ["django.contrib.auth", "django.contrib.contenttypes"]"""
MODELS = """from django.db import models
class Account(models.Model):
    class Meta:
        db_table = "account"
class Invoice(models.Model):
    account = models.ForeignKey(Account, models.PROTECT)
    paid = models.BooleanField()
    note = models.TextField()
    class Meta:
        db_table = "invoice"
"""
PROGRAM = """import fencelock
from django.db import connection
from rest_framework import generics, serializers, test
from app.models import Invoice
client = fencelock.Client({endpoints!r})
take_lock = client.lock
{view}

def pay():
    with take_lock("account/7", wait=30) as lock, fencelock.fenced(connection, lock):
        if Invoice.objects.filter(paid=False).update(paid=True):
            connection.cursor().execute("INSERT INTO payment VALUES (7)")

def lock_after_payment(name, **options):
    pay()
    return take_lock(name, **options)

client.lock = lock_after_payment
request = test.APIRequestFactory().{method}("/", dict(note="edited", paid=False))
assert InvoiceView.as_view()(request, pk=1).status_code == 200
pay()"""

setUpModule = case.start


class Views(case.WithProject, shop.Case):
    new_project = projects.Django
    schema = shop.Case.schema + """CREATE TABLE invoice (id int, account_id int, paid bool, note text);
        INSERT INTO invoice VALUES (1, 7, false, '');""" + shop.INVOICE_GUARD

    def payments_with(self, view, method):
        program = PROGRAM.format(endpoints=self.enterContext(throw_away_node()), view=view, method=method)
        for name, text in {"with_users": SETTINGS, "app/models": MODELS, "program": program}.items():
            self.project.write(f"{name}.py", text)
        self.run_tool(*self.project.manage, "shell", "--settings=with_users", "-c", "import program")
        self.assertEqual(self.app("SELECT paid, note FROM invoice"), [(True, "edited")])
        return len(self.app("TABLE payment"))

    def test_a_put_keeps_the_payment(self):
        self.assertEqual(self.payments_with(RECIPE, "put"), 1)

    def test_a_patch_keeps_the_payment(self):
        self.assertEqual(self.payments_with(RECIPE, "patch"), 1)

    def test_control_a_claim_in_perform_update_pays_twice(self):
        self.assertEqual(self.payments_with(LATE_CLAIM, "patch"), 2)


if __name__ == "__main__":
    unittest.main(verbosity=2)
