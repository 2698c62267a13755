from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("ledger", "0004_spare")]
    operations = [
        migrations.AlterField("Account", "cents", models.DecimalField(max_digits=10, decimal_places=2)),
    ]
