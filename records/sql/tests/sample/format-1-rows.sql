-- Fills the tables of format 1 from a copy of one ledger in the schema current_format.
INSERT INTO copy_status SELECT 1, origin, size, edge, checkpoint, 0 FROM current_format.copy_status;
INSERT INTO log SELECT log_index, kind, time, author, leaf, meta, meta_salt FROM current_format.log;
INSERT INTO operations SELECT log_index, position, time, author, operation, key, key_bytes, revision, expires_at, stream, superseded_at,
    erased_at, encoded, salt, CASE WHEN normalised_json IS NULL THEN is_json ELSE 0 END, content_type, attributes, encoded_attributes,
    notary, value, value_bytes FROM current_format.operations;
INSERT INTO documents SELECT * FROM current_format.documents;
INSERT INTO sbom_components SELECT * FROM current_format.sbom_components;
