"""The manual's recipe for Django's admin: a payment commits while a user has the account's form open."""
import unittest

from fence.stores import postgresql_shop as shop, texts
from frameworks.migrations import case, projects
from rig import throw_away_node

(RECIPE,) = texts.examples("Django's admin", "python", "examples/python/django-views.md")
PLAIN = "admin.site.register(Account)"
CLAIMING = """@admin.register(Account)
class AccountAdmin(admin.ModelAdmin):
    def save_model(self, request, account, form, change):
        with client.lock("account/7", wait=30) as lock, fencelock.fenced(connection, lock):
            account.save()"""
DERIVING = """
    def get_object(self, *arguments):
        Account.objects.filter(id=7).update(balance=-1)  # the guard shows whether there is a claim
        return super().get_object(*arguments)

    def save_model(self, request, account, form, change):
        account.debits = len(account.note)
        super().save_model(request, account, form, change)"""
SETTINGS = """from settings import *
INSTALLED_APPS += [f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "messages", "sessions")]
MIDDLEWARE = [f"django.contrib.{name}Middleware" for name in (
    "sessions.middleware.Session", "auth.middleware.Authentication", "messages.middleware.Message")]
ALLOWED_HOSTS, ROOT_URLCONF, SECRET_KEY = ["testserver"], "urls", "test"
"""
URLS = """from django import urls
from django.contrib import admin
urlpatterns = [urls.path("", admin.site.urls)]"""
MODELS = """from django.db import models
class Account(models.Model):
    balance = models.IntegerField(default=0)
    note = models.TextField()
    debits = models.IntegerField(default=0)
    class Meta:
        db_table = "account"
"""
IMPORTS = """import fencelock
from django.contrib import admin
from django.db import connection, transaction
from app.models import Account"""
LOGIN = """from django import test
from django.contrib.auth.models import User
from django.core.management import call_command
call_command("migrate", verbosity=0)
browser = test.Client()
browser.force_login(User.objects.create_superuser("alice"))"""
# Between the action's two locks, a transfer locks both accounts, and claims them.
WITH_TRANSFER = """
import concurrent.futures
connection.settings_dict["ATOMIC_REQUESTS"] = True
take_lock, names = client.lock, []

def transfer():
    with client.lock_all(names, wait=30) as both, transaction.atomic():
        connection.cursor().execute("SET LOCAL lock_timeout = '1s'")
        fencelock.claim(connection, both)
        Account.objects.update(note="transfer")

def lock_after_transfer(name, **options):
    names.append(name)
    if len(names) == 2:
        concurrent.futures.ThreadPoolExecutor().submit(transfer).result()
    return take_lock(name, **options)

client.lock = lock_after_transfer"""
ACTION = "", {"action": "write_off_debt", "_selected_action": [7, 8], "index": 0}
OLD_FORM = "7/change/", {"balance": 0, "note": "edited", "debits": 0}

setUpModule = case.start


class Admin(case.WithProject, shop.Case):
    new_project = projects.Django
    schema = (shop.Case.schema + "ALTER TABLE account ALTER id SET DEFAULT 9, ADD debits integer DEFAULT 1;"
              + shop.CLAIM + shop.DEBIT)

    def submit(self, admin, *forms, code=0):
        client = f"client = fencelock.Client({self.enterContext(throw_away_node())!r})"
        for name, text in {"with_admin": SETTINGS, "urls": URLS, "app/models": MODELS,
                           "app/admin": f"{IMPORTS}\n{client}\n{admin}"}.items():
            self.project.write(f"{name}.py", text)
        posts = [f"assert browser.post('/app/account/{path}', {fields}).status_code == 302" for path, fields in forms]
        script = "\n".join([LOGIN, *posts])
        return self.run_tool(*self.project.manage, "shell", "--settings=with_admin", "-c", script, code=code)

    def account(self, number=7):
        return self.app("SELECT balance, note FROM account WHERE id = %s", number)[0]

    def test_the_recipe_adds_and_edits_accounts_and_keeps_the_payment(self):
        self.submit(RECIPE, OLD_FORM, OLD_FORM, ("add/", {"note": "new"}))
        self.assertEqual([self.account(), self.account(9)], [(-1, "edited"), (0, "new")])
        self.assertEqual(self.app("SELECT debits FROM account WHERE id = 7"), [(1,)])

    def test_control_a_form_with_all_fields_undoes_the_payments_unguarded_change(self):
        self.submit(RECIPE.replace('fields = ["note", "balance"]', ""), OLD_FORM)
        self.assertEqual(self.app("SELECT debits FROM account WHERE id = 7"), [(0,)])

    def test_the_row_is_loaded_after_the_claim_and_saved_with_its_derived_fields(self):
        self.submit(RECIPE + DERIVING, OLD_FORM)
        self.assertEqual(self.app("SELECT debits FROM account WHERE id = 7"), [(len("edited"),)])

    def test_its_action_changes_the_guarded_column(self):
        self.submit(RECIPE, ACTION)
        self.assertEqual(self.account(), (0, None))

    def test_with_atomic_requests_its_action_lets_a_transfer_finish(self):
        self.submit(RECIPE + WITH_TRANSFER, ACTION)
        self.assertEqual(self.account(), (0, "transfer"))

    def test_control_an_action_inside_the_requests_transaction_blocks_the_transfer(self):
        at_once = RECIPE.replace("@transaction.on_commit", "@(lambda work: work())")
        self.assertIn("lock timeout", self.submit(at_once + WITH_TRANSFER, ACTION, code=1))

    def test_control_the_guard_refuses_the_plain_admin(self):
        self.assertIn("without a token check", self.submit(PLAIN, OLD_FORM, code=1))

    def test_control_a_claim_in_save_model_undoes_the_payment(self):
        self.submit(CLAIMING, OLD_FORM)
        self.assertEqual(self.account(), (0, "edited"))

    def test_control_without_fencelock_the_plain_admin_undoes_the_payment(self):
        self.migrate("DROP SCHEMA fencelock CASCADE")
        self.submit(PLAIN, OLD_FORM)
        self.assertEqual(self.account(), (0, "edited"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
