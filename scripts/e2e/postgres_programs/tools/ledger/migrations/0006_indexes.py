from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("ledger", "0005_decimal")]
    operations = [
        migrations.AddIndex("Account", models.Index(fields=["cents"], name="by_cents")),
        migrations.AddConstraint("Account", models.UniqueConstraint(fields=["name"], name="one_name")),
    ]
