import sqlalchemy as sa
from alembic import op

revision = "4"
down_revision = "3"


def upgrade() -> None:
    op.add_column("users", sa.Column("first", sa.Text))
    op.add_column("users", sa.Column("last", sa.Text))
    op.execute("UPDATE users SET first = split_part(name, ' ', 1), last = split_part(name, ' ', 2)")
    op.drop_column("users", "name")
    op.execute("INSERT INTO runs (migration) VALUES (4)")
