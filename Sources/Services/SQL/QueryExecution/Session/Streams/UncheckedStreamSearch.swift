internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats

/// The search for a stream among the statements that a check did not reach.
struct UncheckedStreamSearch: StatementComponent {
    let run: StatementRun
    var request: StatementRequest { self.run.request }

    /// The words after which a name refers to a table that is read.
    private static let readingWords: Set<String> = ["from", "join", "table", "tumble", "hop", "cumulate", "session"]

    /// Whether the settings or a declared table would make a later statement a stream.
    var hasUnboundedInput: Bool {
        if self.session.settings.mode != .auto { return self.session.settings.mode != .batch }
        if self.run.resolver.draft.isEndless { return true }
        return self.session.viewStatements.keys.contains { name in
            guard case .table(let table, _) = self.session.catalog[name], let reference = table.external else {
                return false
            }
            return !self.streamFormats.hasEnd(reference)
        }
    }

    /// Looks for a stream among the statements that were not checked, because their input does not exist.
    ///
    /// Such statements cannot be bound, so their text is searched for the names of unbounded tables.
    func findStream(in statements: [Statement]) {
        let progress = self.run.progress
        guard progress.findings.warning != nil || !progress.isValidating else { return }
        var (found, views) = (progress.findings, Set<String>())
        let (start, wasValidating) = (progress.offset, progress.isValidating)
        defer { (progress.findings, progress.offset, progress.isValidating) = (found, start, wasValidating) }
        for statement in statements {
            let isUnchecked = statement.range.lowerBound >= start
            switch statement.kind {
            case .createTable(_, let table) where table.query == nil:
                if isUnchecked { try? self.run.execute([statement], combinesWrites: true) }
            case .set:
                if isUnchecked { try? self.run.execute([statement], combinesWrites: true) }
            case .createView(let view, _, _):
                if self.readsUnbounded(statement, views: views) { views.insert(view.name.text.lowercased()) }
            case .insert, .copyTo, .query:
                let mode = self.session.settings.mode
                guard isUnchecked, mode != .batch else { continue }
                if mode != .auto || self.readsUnbounded(statement, views: views) { found.mayHaveUncheckedStream = true }
            default: break
            }
        }
    }

    private func readsUnbounded(_ statement: Statement, views: Set<String>) -> Bool {
        let text = String(decoding: statement.source[statement.range], as: UTF8.self).lowercased()
        // After FROM, a comma may also join a table.
        let tables = text[(text.firstRange(of: "from")?.lowerBound ?? text.startIndex)...].replacing(
            ",",
            with: " join "
        )
        let words: [String] = tables.split { !$0.isLetter && !$0.isNumber && !"_'.".contains($0) }.map { String($0) }
        for (before, name) in zip(words, words.dropFirst()) where Self.readingWords.contains(before) {
            if views.contains(name) { return true }
            if case .table(let table, _) = self.session.catalog[name], let reference = table.external,
                !self.streamFormats.hasEnd(reference)
            {
                return true
            }
        }
        return false
    }
}
