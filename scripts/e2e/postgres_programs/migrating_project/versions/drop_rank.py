from alembic import op

revision = "10"
down_revision = "9"


def upgrade() -> None:
    op.drop_column("roles", "rank")
    op.execute("INSERT INTO runs (migration) VALUES (10)")
