from alembic import op

revision = "8"
down_revision = "7"


def upgrade() -> None:
    op.alter_column("users", "state", new_column_name="status")
    op.execute("INSERT INTO runs (migration) VALUES (8)")
