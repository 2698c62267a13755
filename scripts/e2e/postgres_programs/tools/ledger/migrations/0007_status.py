from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("ledger", "0006_indexes")]
    operations = [
        migrations.RenameField("Account", "state", "status"),
        migrations.RunSQL("UPDATE accounts SET status = status || '!' WHERE id <= 100"),
    ]
