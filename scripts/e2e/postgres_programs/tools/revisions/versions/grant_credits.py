from alembic import op

revision = "3"
down_revision = "2"


def upgrade() -> None:
    op.execute("INSERT INTO credits (owner) SELECT id FROM accounts WHERE id <= 100")
    op.execute("UPDATE accounts SET name = lower(name)")
