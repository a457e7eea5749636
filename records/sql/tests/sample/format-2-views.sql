-- Turns an SQLite copy of the current format into one of format 2.
UPDATE copy_status SET format = 2;
DROP VIEW artifacts;
DROP VIEW components;
DROP VIEW attestations;
DROP VIEW artifact_documents;
CREATE VIEW artifacts AS SELECT key AS sha256, notary ->> 'name' AS name, notary ->> 'kind' AS kind, notary ->> 'status' AS status, notary ->> 'signer' AS signer, notary ->> 'manifest' AS manifest, notary ->> 'document' AS document, key, revision, log_index, position, time, author, json, ledger FROM operations WHERE notary IS NOT NULL AND notary ->> 'type' = 'artifact' AND superseded_at IS NULL AND (expires_at IS NULL OR expires_at > strftime('%Y-%m-%dT%H:%M:%fZ', 'now'));
CREATE VIEW components AS SELECT d.artifact, a.name AS artifact_name, a.status AS artifact_status, c.name, c.version, c.purl, c.sha256, c.index_name, d.document, d.log_index, d.ledger FROM sbom_components AS c JOIN artifact_documents AS d ON d.document = c.document LEFT JOIN artifacts AS a ON a.sha256 = d.artifact AND a.ledger || '' = d.ledger;
CREATE VIEW attestations AS SELECT notary ->> 'subject' AS subject, notary ->> 'predicate_type' AS predicate_type, notary ->> 'format' AS format, notary ->> 'document' AS document, key, revision, log_index, position, time, author, ledger FROM operations WHERE notary IS NOT NULL AND notary ->> 'type' = 'attestation' AND superseded_at IS NULL AND (expires_at IS NULL OR expires_at > strftime('%Y-%m-%dT%H:%M:%fZ', 'now'));
CREATE VIEW artifact_documents AS SELECT subject AS artifact, document, min(log_index) AS log_index, ledger FROM (SELECT notary ->> 'subject' AS subject, notary ->> 'document' AS document, log_index, ledger FROM operations WHERE notary IS NOT NULL) AS links WHERE document IS NOT NULL GROUP BY subject, document, ledger;
