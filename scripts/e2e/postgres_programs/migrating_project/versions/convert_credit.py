import sqlalchemy as sa
from alembic import op

revision = "7"
down_revision = "6"


def upgrade() -> None:
    op.alter_column("users", "credit", type_=sa.Numeric(10, 2), postgresql_using="credit / 100.0")
    op.execute("INSERT INTO runs (migration) VALUES (7)")
