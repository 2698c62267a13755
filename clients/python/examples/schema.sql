-- The tables of the examples: patina dev cluster --schema clients/python/examples/schema.sql

CREATE TABLE jobs (
    id TEXT NOT NULL PRIMARY KEY,
    payload TEXT NOT NULL DEFAULT '{}',
    state TEXT NOT NULL DEFAULT 'new',
    worker TEXT,
    lease_until INTEGER,
    claims INTEGER NOT NULL DEFAULT 0,
    result TEXT
);
CREATE INDEX jobs_state ON jobs (state);

CREATE TABLE instances (
    service TEXT NOT NULL,
    address TEXT NOT NULL,
    weight INTEGER NOT NULL DEFAULT 1,
    PRIMARY KEY (service, address)
);
