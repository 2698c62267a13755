from alembic import op

revision = "5"
down_revision = "4"


def upgrade() -> None:
    op.create_index("roles_by_name", "roles", ["name"])
    op.execute("INSERT INTO runs (migration) VALUES (5)")
