from alembic import op

revision = "7"
down_revision = "6"


def upgrade() -> None:
    op.alter_column("accounts", "state", new_column_name="status")
    op.execute("UPDATE accounts SET status = status || '!' WHERE id <= 100")
