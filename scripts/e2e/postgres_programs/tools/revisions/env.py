import sqlalchemy
from alembic import context

with sqlalchemy.create_engine("postgresql+psycopg:///patina?options=-c%20patina.migration=on").connect() as connection:
    context.configure(connection=connection)
    with context.begin_transaction():
        context.run_migrations()
