internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import JobExecution
internal import JobsCore
internal import SQLBinder
internal import StreamFormats
internal import TableFormats
internal import TableKit

extension StatementRun {
    var fileFormats: [String] { self.formats.fileFormats }
    var topicConnectors: [String] { self.streamFormats.topicConnectors }
    var tableConnectors: [String] { self.streamFormats.tableConnectors }

    /// Asks a table's connector for its schema, once for each batch of statements.
    func schema(of reference: TableReference, isWritten: Bool) throws(QueryError) -> RowSchema? {
        try self.checkAccess(to: reference)
        let key = ProvidedSchemas.key(reference, isWritten: isWritten)
        if !self.askedSchemas.contains(key) {
            if !isWritten, reference.hasInferredFields { try self.checkIndependence(of: reference) }
            do { self.session.schemas[key] = try self.streamFormats.schema(of: reference, isWritten: isWritten) } catch
            {
                // An earlier insert may create the table.
                guard error.code == "unknown-table" else { throw self.scope?.masking(error) ?? error }
                try self.checkIndependence(of: reference)
                throw self.unwritten.contains { $0.connector == reference.connector } ? Self.dependency : error
            }
            self.askedSchemas.insert(key)
        }
        return self.session.schemas[key]
    }

    /// Returns the names of the tables of databases that a job writes.
    func databaseTables(of draft: JobDraft) -> Set<String> {
        let targets = draft.targets.filter { self.formats.connector(of: $0.reference).traits.hasTypedRows }
        return Set(targets.compactMap { $0.table?.name ?? $0.reference.paths.first })
    }

    func warnOfKeptRows(_ draft: JobDraft) {
        guard self.session.options.settings.overwritesOutput else { return }
        for name in self.databaseTables(of: draft).sorted() {
            self.session.observer.log(.warning, JobWarning.notOverwritten(name))
        }
    }

    /// Names the tables whose rows a second run would write again after a failure.
    func warnOfCommits() {
        guard !self.committedTables.isEmpty else { return }
        let names = self.committedTables.sorted().joined(separator: ", ")
        let message = "the output of earlier statements to \(names) was already committed, and remains"
        self.session.observer.log(.warning, message)
    }

    /// Whether the settings or a declared table would make a later statement a stream.
    var hasUnboundedInput: Bool {
        if self.session.settings.mode != .auto { return self.session.settings.mode != .batch }
        if self.draft.isEndless { return true }
        return self.session.viewStatements.keys.contains { name in
            guard case .table(let table, _) = self.session.catalog[name], let reference = table.external else {
                return false
            }
            return !self.streamFormats.hasEnd(reference)
        }
    }

    /// Returns whether a table is in a system that a pending batch job writes to.
    ///
    /// The names of the tables do not matter, because views and foreign keys can connect any two of them.
    func mayChange(_ reference: TableReference, _ pending: JobDraft?, isWritten: Bool) -> Bool {
        guard let pending, !pending.isStream, !reference.isOfFiles else { return false }
        let connector = self.formats.connector(of: reference)
        guard connector.supports(.batchSink), !isWritten || connector.traits.hasTypedRows else { return false }
        // A stream starts together with the earlier statements, and must not repeat their output when it resumes.
        if connector.traits.resource == .messages, self.session.settings.mode != .batch,
            !self.streamFormats.hasEnd(reference)
        {
            return false
        }
        return pending.targets.contains {
            self.formats.connector(of: $0.reference).declarations.first?.name == connector.declarations.first?.name
        }
    }
}
