import sqlalchemy as sa
from alembic import op

revision = "9"
down_revision = "8"


def upgrade() -> None:
    op.execute("INSERT INTO roles (name) VALUES ('reader')")
    op.add_column("roles", sa.Column("rank", sa.Integer))
    op.execute("INSERT INTO runs (migration) VALUES (9)")
