from alembic import op

revision = "4"
down_revision = "3"


def upgrade() -> None:
    op.drop_column("accounts", "spare")
