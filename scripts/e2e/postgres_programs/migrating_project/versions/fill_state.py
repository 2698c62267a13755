import sqlalchemy as sa
from alembic import op

revision = "3"
down_revision = "2"


def upgrade() -> None:
    op.add_column("users", sa.Column("credit", sa.Integer, nullable=False, server_default="0"))
    op.execute("UPDATE users SET credit = credit + 150 WHERE id <= 100")
    op.execute("INSERT INTO runs (migration) VALUES (3)")
