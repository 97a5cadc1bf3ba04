package import APIClient
internal import Columns
package import FluentSyntax
package import QueryExecution

/// The part of `weir sql --server` that decides whether statements run in this process or on the node.
///
/// Scripts that use only their own tables must keep running locally, so a session moves to the node at the first
/// statement that needs the stored catalog (decision 0155).
package final class StatementRouter {
    private typealias Statement = (outline: StatementOutline, range: Range<Int>)

    /// The choices that the router makes without `--remote`, each with the line that reports it.
    private enum Choice: String {
        case local = "locally, and its definitions are temporary; --remote chooses the node instead"
        case temporary =
            "on the node, and its definitions are temporary; --remote stores the definitions of external tables and views"
        case stored =
            "on the node, and its definitions are stored unless they are TEMP; --remote chooses the node explicitly"
    }

    /// The codes of the local errors that a stored object may resolve.
    private static let missingCodes = ["table", "view", "function", "schema", "secret"].map { "unknown-\($0)" }

    private let client: ControlClient
    private let variables: [String: String]
    private let isRemote: Bool
    private let localOptions: [String]
    private var session: NodeSession?

    /// The local statements whose effects the node's session needs.
    private var history: [StatementOutline] = []

    /// Whether all statements of the history are known to have run, which a cancellation leaves open.
    private var isHistoryExact = true
    private var isInteractive = false
    private var reported: Choice?

    /// Creates a router.
    ///
    /// If `isRemote` is set, all statements run on the node. `localOptions` are the given options that it ignores.
    package init(_ client: ControlClient, variables: [String: String], isRemote: Bool, localOptions: [String]) {
        (self.client, self.variables, self.isRemote, self.localOptions) = (client, variables, isRemote, localOptions)
    }

    func run(
        _ source: SourceFile,
        in shell: SQLShell,
        _ cancellation: QueryCancellation,
        locally: () -> QueryOutcome
    ) -> QueryOutcome {
        let text = QueryText(source, parameters: self.variables)
        if let failure = text.syntaxFailure { return .failed(failure) }
        let statements: [Statement] = QuerySession.statementRanges(in: source.bytes).map {
            (StatementOutline(Array(source.bytes[$0])), $0)
        }
        let outlines = statements.map(\.outline)
        let mustStore = self.isRemote || outlines.contains(where: \.needsStoredCatalog)
        let isDeclaration = !self.isInteractive && outlines.allSatisfy(\.isDeclaration)
        if isDeclaration, !mustStore, let local = statements.first(where: \.outline.isLocalOnly) {
            let error = QueryError(
                "invalid-definition",
                "the script has only definitions, but a node cannot store an in-memory table or a relative path",
                help: "give the table an absolute path or a connector, or run the script without --server",
                at: local.range
            )
            return .failed(text.remoteFailure(error, at: local.range.lowerBound, isRefusal: true))
        }
        let isListing = self.session == nil && self.history.isEmpty && outlines.allSatisfy(\.listsCatalog)
        if self.session != nil || mustStore || isDeclaration || isListing {
            do {
                let session = try self.connect(shell, cancellation)
                if !isListing { self.session = session }
                self.report(mustStore || isDeclaration ? .stored : .temporary, on: shell.console)
                return self.send(
                    statements[...],
                    of: text,
                    to: session,
                    stores: mustStore || isDeclaration,
                    shell,
                    cancellation
                )
            } catch {
                // An older node has no catalog.
                guard error.status == 404, !mustStore, !isDeclaration else {
                    return Self.outcome(error, in: text, at: 0..<0)
                }
                shell.console.note("warning: the node has no stored catalog, so the statements run locally")
                self.reported = .local
            }
        }
        let outcome = self.resume(statements, of: text, after: locally(), shell, cancellation)
        if case .readerGone = outcome { return outcome }
        // Whether the session moves to the node is known only after the statements have run.
        self.report(self.session == nil ? .local : .temporary, on: shell.console)
        return outcome
    }

    private func report(_ choice: Choice, on console: any ShellConsole) {
        guard !self.isRemote, choice != self.reported else { return }
        self.reported = choice
        console.note("note: the session runs \(choice.rawValue)")
    }

    /// Runs the remaining statements on the node if one has failed locally for lack of a stored object.
    private func resume(
        _ statements: [Statement],
        of text: QueryText,
        after outcome: QueryOutcome,
        _ shell: SQLShell,
        _ cancellation: QueryCancellation
    ) -> QueryOutcome {
        let rest = self.record(statements, outcome, shell)
        guard case .failed(let failure) = outcome, failure.isRefusal, !rest.isEmpty,
            Self.missingCodes.contains(failure.diagnostic?.code ?? "")
        else { return outcome }
        do {
            let session = try self.connect(shell, cancellation)
            // A misspelt name leaves the session in this process.
            let first = self.send(rest.prefix(1), of: text, to: session, stores: false, shell, cancellation)
            guard case .finished = first else { return first }
            self.session = session
            return self.send(rest.dropFirst(), of: text, to: session, stores: false, shell, cancellation)
        } catch {
            shell.console.note("warning: cannot use the stored catalog: \(error.detail)")
            return outcome
        }
    }

    /// Adds the statements that have run locally to the history, and returns the others.
    private func record(_ statements: [Statement], _ outcome: QueryOutcome, _ shell: SQLShell) -> ArraySlice<Statement>
    {
        var end = Int.max
        if case .failed(let failure) = outcome { end = failure.diagnostic?.range.start ?? end }
        let rest = statements.drop { $0.range.upperBound <= end }
        for (outline, _) in statements.dropLast(rest.count) {
            if outline.verb == "drop" { self.history.removeAll { outline.drops(targetOf: $0) } }
            if outline.listsCatalog {
                shell.console.note("warning: a local session omits stored objects; add --remote")
            }
            guard outline.hasEffect else { continue }
            self.history.append(outline)
            if case .finished = outcome {} else if end == .max { self.isHistoryExact = false }
        }
        return rest
    }

    func startPrompt(on console: any ShellConsole) {
        self.isInteractive = true
        self.report(.local, on: console)
    }

    /// Returns the session on the node, or opens one with the local settings and definitions.
    private func connect(
        _ shell: SQLShell,
        _ cancellation: QueryCancellation
    ) throws(NodeSession.Problem) -> NodeSession {
        if let session { return session }
        guard self.isHistoryExact, self.history.allSatisfy({ $0.isRepeatable(after: shell.session) }) else {
            throw .init(detail: "an earlier statement has run locally and cannot be repeated on the node; add --remote")
        }
        let session = try NodeSession(self.client, variables: self.variables)
        for option in self.localOptions { shell.console.note("warning: \(option) has no effect on the node") }
        for outline in self.history {
            _ = try session.run(Self.text(of: outline, stores: false, shell), in: shell, cancellation: cancellation)
        }
        return session
    }

    private static func text(of outline: StatementOutline, stores: Bool, _ shell: SQLShell) -> [UInt8] {
        for path in outline.relativePaths {
            shell.console.note(
                "warning: the statement runs on the node, so '\(path)' is relative to the node's directory"
            )
        }
        var bytes = outline.bytes
        if !stores, let offset = outline.temporaryOffset { bytes.insert(contentsOf: "TEMP ".utf8, at: offset) }
        return bytes
    }

    private func send(
        _ statements: ArraySlice<Statement>,
        of text: QueryText,
        to session: NodeSession,
        stores: Bool,
        onlyDefinitions: Bool = false,
        _ shell: SQLShell,
        _ cancellation: QueryCancellation
    ) -> QueryOutcome {
        var hasAnnounced: Bool = false
        defer { if hasAnnounced { Self.announce([], to: session) } }
        for (index, (outline, range)) in zip(statements.indices, statements) where !cancellation.isCancelled {
            // A setting could change the meaning of the definitions after it, so each run of them is announced alone.
            let startsRun: Bool = index == statements.startIndex || statements[index - 1].outline.separatesDefinitions
            if stores, startsRun {
                let run: [StatementOutline] = statements[index...].prefix { !$0.outline.separatesDefinitions }
                    .map(\.outline)
                if run.dropFirst().contains(where: \.replacesView) {
                    Self.announce(run.filter(\.replacesView), to: session)
                    hasAnnounced = true
                }
            }
            if hasAnnounced, startsRun || !outline.replacesView {
                Self.announceAdjacentViews(in: statements[index...], to: session)
            }
            if onlyDefinitions, !outline.isDeclaration, outline.verb != "alter" { continue }
            let bytes = Self.text(of: outline, stores: stores, shell)
            do {
                guard try session.run(bytes, in: shell, cancellation: cancellation) else { return .readerGone }
            } catch {
                var problem = error
                if cancellation.isCancelled { break }
                if problem.sqlstate == "08003" {
                    (self.session, self.history) = (nil, [])
                    problem.hint =
                        "its settings and temporary objects are lost; the next statement starts a new session"
                } else if problem.sqlstate == "42P17", problem.detail.contains("temporary"), !self.isRemote {
                    problem.hint = "start weir sql with --remote to store all definitions"
                } else if hasAnnounced, index + 1 < statements.endIndex {
                    problem.hint = (problem.hint.map { $0 + "; " } ?? "") + "the statements after this one were skipped"
                }
                let starts = bytes.indices.filter { bytes[$0] & 0xC0 != 0x80 }
                let offset = { (character: Int) in
                    range.upperBound
                        - min(range.count, bytes.count - (starts.dropFirst(character).first ?? bytes.count))
                }
                let start: Int = bytes.firstIndex { $0 > 0x20 } ?? 0
                let first = max(problem.position ?? start + 1, 1) - 1
                return Self.outcome(problem, in: text, at: offset(first)..<offset(first + max(problem.length ?? 0, 0)))
            }
        }
        return cancellation.isCancelled ? .cancelled : .finished
    }

    /// Names the views that are about to be replaced, so that a change which would break one replaces it too.
    private static func announce(_ views: [StatementOutline], to session: NodeSession) {
        let text: String = views.map { String(decoding: $0.bytes, as: UTF8.self) }.joined(separator: "\n;")
        // An older node refuses the setting, and then checks each statement against the stored dependents.
        _ = try? session.rows(of: "SET later_definitions = " + text.asQuotedText)
    }

    /// Counts the views that directly follow the first statement, and which no other statement can observe or affect.
    private static func announceAdjacentViews(in statements: ArraySlice<Statement>, to session: NodeSession) {
        let count: Int = statements.dropFirst().prefix(while: \.outline.replacesView).count
        guard count > 0, let first = statements.first?.outline, !first.separatesDefinitions else { return }
        _ = try? session.rows(of: "SET adjacent_definitions = \(count + (first.replacesView ? 1 : 0))")
    }

    /// Applies the definitions of some files to a copy of the node's catalog.
    ///
    /// - Returns: The name, the kind, the outcome and the reason for each object.
    package func preview(_ sources: [SourceFile], in shell: SQLShell) throws(QueryFailure) -> [[String: String]] {
        let cancellation = QueryCancellation()
        func ask<Value>(_ body: () throws(NodeSession.Problem) -> Value) throws(QueryFailure) -> Value {
            do { return try body() } catch {
                throw QueryFailure(withoutPlace: "cannot check the definitions on the node: \(error.detail)")
            }
        }
        let session = try ask { () throws(NodeSession.Problem) in try self.connect(shell, cancellation) }
        _ = try ask { () throws(NodeSession.Problem) in try session.rows(of: "SET dry_run = 'always'") }
        for source in sources {
            let text = QueryText(source, parameters: self.variables)
            if let failure = text.syntaxFailure { throw failure }
            let statements: [Statement] = QuerySession.statementRanges(in: source.bytes).map {
                (StatementOutline(Array(source.bytes[$0])), $0)
            }
            if case .failed(let failure) = self.send(
                statements[...],
                of: text,
                to: session,
                stores: true,
                onlyDefinitions: true,
                shell,
                cancellation
            ) {
                throw failure
            }
        }
        let changes = try ask { () throws(NodeSession.Problem) in try session.rows(of: "SHOW CHANGES") }
        Self.noteOmittedViews(besides: changes.compactMap { $0["name"] }, in: session, shell.console)
        return changes
    }

    /// Lists the stored views that the files do not define, in the schemas in which they define anything.
    private static func noteOmittedViews(besides names: [String], in session: NodeSession, _ console: any ShellConsole)
    {
        func schema(_ name: String) -> Substring { name.contains(".") ? name.prefix { $0 != "." } : "" }
        let (known, schemas): (Set<String>, Set<Substring>) = (Set(names), Set(names.map(schema)))
        let omitted: [String] = ((try? session.rows(of: "SHOW TABLES")) ?? []).compactMap { row in
            row["kind"]?.hasSuffix("view") == true ? row["name"] : nil
        }.filter { !known.contains($0) && schemas.contains(schema($0)) }
        guard !omitted.isEmpty else { return }
        console.note(
            "note: these stored views are not in the file, and remain: \(omitted.joined(separator: ", "))"
                .escapingControls()
        )
    }

    private static func outcome(
        _ problem: NodeSession.Problem,
        in text: QueryText,
        at range: Range<Int>
    ) -> QueryOutcome {
        let error = QueryError(problem.code ?? "server", problem.detail, help: problem.hint ?? "", at: range)
        let isRefusal = ["42", "0A"].contains(problem.sqlstate?.prefix(2))
        return .failed(text.remoteFailure(error, at: range.lowerBound, isRefusal: isRefusal))
    }
}
