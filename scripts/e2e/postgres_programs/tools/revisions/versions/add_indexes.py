from alembic import op

revision = "6"
down_revision = "5"


def upgrade() -> None:
    op.create_index("by_cents", "accounts", ["cents"])
    op.create_unique_constraint("one_name", "accounts", ["name"])
