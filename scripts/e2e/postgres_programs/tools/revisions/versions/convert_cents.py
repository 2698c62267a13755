import sqlalchemy as sa
from alembic import op

revision = "5"
down_revision = "4"


def upgrade() -> None:
    op.alter_column("accounts", "cents", type_=sa.Numeric(10, 2))
