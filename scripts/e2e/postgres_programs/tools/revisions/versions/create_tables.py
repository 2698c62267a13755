import sqlalchemy as sa
from alembic import op

revision = "1"
down_revision = None


def upgrade() -> None:
    op.create_table(
        "accounts", sa.Column("id", sa.BigInteger, primary_key=True), sa.Column("name", sa.Text, nullable=False),
        sa.Column("spare", sa.Text), sa.Column("cents", sa.Integer, nullable=False))
    op.create_table("credits", sa.Column("id", sa.BigInteger, primary_key=True), sa.Column("owner", sa.BigInteger))
