import sqlalchemy as sa
from alembic import op

revision = "2"
down_revision = "1"


def upgrade() -> None:
    op.add_column("users", sa.Column("state", sa.Text, server_default="new"))
    op.execute("INSERT INTO runs (migration) VALUES (2)")
