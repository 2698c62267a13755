from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Account", [
            ("id", models.BigAutoField(primary_key=True)), ("name", models.TextField()), ("spare", models.TextField(null=True)),
            ("cents", models.IntegerField())], options={"db_table": "accounts"}),
        migrations.CreateModel(
            "Credit", [("id", models.BigAutoField(primary_key=True)), ("owner", models.BigIntegerField())],
            options={"db_table": "credits"}),
    ]
