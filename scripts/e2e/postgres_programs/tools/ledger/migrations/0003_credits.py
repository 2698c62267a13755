from django.apps.registry import Apps
from django.db import migrations
from django.db.models.functions import Lower


def grant(apps: Apps, _: object) -> None:
    accounts, credit = apps.get_model("ledger", "Account").objects, apps.get_model("ledger", "Credit")
    credit.objects.bulk_create(credit(owner=account.id) for account in accounts.filter(id__lte=100))
    accounts.update(name=Lower("name"))


class Migration(migrations.Migration):
    dependencies = [("ledger", "0002_state")]
    operations = [
        migrations.RunPython(grant),
    ]
