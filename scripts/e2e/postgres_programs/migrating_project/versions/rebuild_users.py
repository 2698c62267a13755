import sqlalchemy as sa
from alembic import op

revision = "6"
down_revision = "5"


def upgrade() -> None:
    op.create_table(
        "new_users", sa.Column("id", sa.BigInteger, primary_key=True, autoincrement=False), sa.Column("first", sa.Text, nullable=False),
        sa.Column("last", sa.Text), sa.Column("state", sa.Text, server_default="new"), sa.Column("credit", sa.Integer, server_default="0"))
    op.execute("INSERT INTO new_users SELECT id, first, last, state, credit FROM users")
    op.drop_table("users")
    op.rename_table("new_users", "users")
    op.execute("INSERT INTO runs (migration) VALUES (6)")
