-- A step is a unit or a record that counts. `time` and `author` are those of the ledger's transaction that closed it.
CREATE TABLE derived_steps (
  step INTEGER PRIMARY KEY, kind TEXT, time TEXT, author TEXT, ledger TEXT, log_index INTEGER,
  unit INTEGER, operations INTEGER, era INTEGER, xid INTEGER, committed INTEGER, note TEXT);
CREATE INDEX derived_steps_by_xid ON derived_steps (era, xid);
CREATE INDEX derived_steps_by_time ON derived_steps (time);

-- An entry counts in the multiset from the step `born` until `settled`, and queries show it from `born` until `hidden`. The two ends
-- differ only for the remainder of an edit outside the stream. `row` is NULL in a placeholder.
CREATE TABLE derived_rows (
  name TEXT, id INTEGER, digest BLOB, sign INTEGER, part INTEGER, born INTEGER, hidden INTEGER, settled INTEGER,
  born_by TEXT, hidden_by TEXT, row TEXT);
CREATE INDEX derived_rows_by_id ON derived_rows (id, hidden);
CREATE INDEX derived_rows_by_end ON derived_rows (settled, name, part);

-- An update has changed the identity of a row from one of these to the other.
CREATE TABLE derived_links (name TEXT, one INTEGER, other INTEGER, PRIMARY KEY (name, one, other)) WITHOUT ROWID;

CREATE TABLE derived_definitions (name TEXT, step INTEGER, definition TEXT, PRIMARY KEY (name, step));

CREATE TABLE derived_findings (
  kind TEXT, name TEXT, description TEXT, row TEXT, time TEXT, ledger TEXT, log_index INTEGER, accepted INTEGER);

-- The row operations whose values are missing, or that an erasure lists.
CREATE TABLE derived_erased (key TEXT, is_listed INTEGER, ledger TEXT, PRIMARY KEY (key, is_listed)) WITHOUT ROWID;

CREATE TABLE derived_state (state TEXT);
