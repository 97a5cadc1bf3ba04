internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import JobExecution
internal import JobsCore
internal import SQLBinder
internal import SQLSyntax
internal import TableFormats
internal import TableKit

/// The record of the statements that write, which a later run must not repeat.
final class StatementLedger: StatementComponent {
    let request: StatementRequest

    /// The input of the streams that have ended, which is also that of the later statements.
    var upstream = UpstreamInput()

    /// The tables of databases that earlier statements have written.
    private var committedTables: Set<String> = []

    /// The key of each statement in the ``BatchLedger``, by its offset.
    private var keys: [Int: String] = [:]

    /// The missing files that this run writes again.
    private var rebuilt: Set<String> = []

    /// The output IDs of the skipped jobs, each of which is reported once.
    private var reported: Set<String> = []

    init(_ request: StatementRequest) { self.request = request }

    private var recorder: BatchRecorder? { self.output == nil ? nil : self.session.options.streaming.batches }

    private func keys(of draft: JobDraft?) -> [String] {
        draft?.members.compactMap { self.keys[$0.offset] } ?? []
    }

    private func entry(of draft: JobDraft?) -> BatchLedger.Entry? {
        self.keys(of: draft).first.flatMap { self.recorder?.ledger[$0] }
    }

    /// Returns whether the deferred statements are those of an earlier commit, which must not be combined with others.
    func isComplete(_ deferred: JobDraft?) -> Bool {
        deferred?.isStream == false && self.entry(of: deferred)?.keys.isSubset(of: self.keys(of: deferred)) == true
    }

    /// Returns whether an earlier run has finished a statement, which is then not bound, because its input may be gone.
    ///
    /// It first calls `runDeferred` if the deferred statements belong to another commit.
    func skipIfFinished(
        _ statement: Statement,
        writes: Bool,
        after deferred: JobDraft?,
        _ runDeferred: () throws(QueryError) -> Void
    ) throws(QueryError) -> Bool {
        guard let recorder else { return false }
        let (key, offset) = (recorder.nextKey(self.identity(of: statement)), statement.range.lowerBound)
        self.keys[offset] = key
        guard writes else { return false }
        let entry = recorder.ledger[key]
        if deferred?.isEndless == false, self.entry(of: deferred)?.outputID != entry?.outputID { try runDeferred() }
        return self.skip(entry, at: offset)
    }

    private func skip(_ entry: BatchLedger.Entry?, at offset: Int) -> Bool {
        guard let recorder, case .skip(let entry) = BatchRepetition(of: entry, after: self.upstream) else {
            return false
        }
        if entry.intermediates.contains(where: { self.rebuilt.contains($0) || JobOutput(directory: $0).isMissing }) {
            self.rebuilt.formUnion(entry.intermediates)
            return false
        }
        let (name, observer) = (self.text.jobName(at: offset), self.session.observer)
        observer.log(.info, "the statement at \(name) finished in an earlier run; change its text to run it again")
        if self.reported.insert(entry.outputID).inserted {
            observer.jobEnded(recorder.skip(entry, id: JobID(rawValue: name), name: name, output: ""))
        }
        return true
    }

    /// Returns the words of a statement, the values of its parameters, and the location of the table that it writes.
    private func identity(of statement: Statement) -> [String] {
        let text = String(decoding: statement.source[statement.range], as: UTF8.self)
        var identity = text.split(whereSeparator: \.isWhitespace).map { String($0) }
        identity += self.session.options.parameters.filter { text.contains("$" + $0.key) }.map {
            "\($0.key)=\($0.value)"
        }.sorted()
        switch statement.kind {
        case .insert(let name, _, _), .copyFrom(let name, _, _, _):
            guard case .table(let table, _) = self.session.catalog[self.session.catalog.resolve(name).text],
                let target = table.external
            else { break }
            let option = self.formats.connector(of: target).traits.argumentOption
            identity += target.paths + [option.flatMap { target.options[$0]?.text } ?? ""]
        default: break
        }
        return identity
    }

    /// Runs a job and records its commit, or returns nil if an earlier run has finished it.
    func recording(_ draft: JobDraft, _ run: () throws(QueryError) -> FinishedJob?) throws(QueryError) -> FinishedJob? {
        let (targets, offset) = (draft.targets.map(\.reference), draft.members[0].offset)
        // A script that ends replaces its own files instead, which may be on the disk of a lost node.
        let isExternal = targets.allSatisfy {
            !$0.isOfFiles && self.formats.connector(of: $0).traits.resource != .console
        }
        guard let recorder, !targets.isEmpty, recorder.hasStreams || isExternal else { return try run() }
        let earlier = self.entry(of: draft)
        if self.skip(earlier, at: offset) { return nil }
        let (caller, keys) = (self.caller(ofJobAt: offset), self.keys(of: draft))
        if earlier == nil { try self.refuseRepetition(of: draft, recorder) }
        if targets.contains(where: { !$0.isOfFiles || $0.isEnabled("append") }),
            let doubt = keys.first.flatMap(recorder.doubt(about:))
        {
            throw QueryError("job-failed", "the statement at \(self.text.jobName(at: offset)) \(doubt)")
        }
        var job: FinishedJob?
        defer { if let job, let key = keys.first { recorder.note(self.upstream, of: key, after: job.summary) } }
        guard BatchRepetition(of: earlier, after: self.upstream) != .runForNewInput,
            var attempt = recorder.attempt(keys, outputID: caller.outputID, warn: { caller.warn?($0) })
        else {
            job = try run()
            return job
        }
        let paths = targets.flatMap(\.paths)
        if draft.hasDependants, targets.allSatisfy({ $0.isOfFiles && $0.updateOption == nil }),
            !paths.contains(where: { $0.contains("://") || $0 == "-" })
        {
            attempt.entry.intermediates = Set(paths)
        }
        job = try attempt.run(run)
        if let job { attempt.end(job.summary) }
        return job
    }

    /// Records the statements of a stream, any of which an edit of the script could turn into a batch job.
    func recordStreamed(_ draft: JobDraft) throws(QueryError) {
        guard draft.members.count > 1 else { return }
        do { try self.recorder?.noteStreamed(self.keys(of: draft)) } catch { throw QueryError(error) }
    }

    private func refuseRepetition(of draft: JobDraft, _ recorder: BatchRecorder) throws(QueryError) {
        guard let member = draft.members.first(where: { self.keys[$0.offset].map(recorder.wasStreamed) == true })
        else { return }
        throw QueryError(
            "job-failed",
            "the statement at \(self.text.jobName(at: member.offset)) was part of the stream in an earlier run, and would "
                + "now write its rows again as a batch job",
            help: "move the statements that separate it from the stream before it"
        )
    }

    /// Returns the caller that the connectors of one job see.
    func caller(ofJobAt offset: Int) -> ConnectorCaller {
        let outer = ConnectorCaller.current ?? self.caller
        let id = BatchAttempt.current?.entry.outputID ?? outer.outputID.map { "\($0)-\(offset)" }
        return ConnectorCaller(outputID: id, warn: outer.warn, isCancelled: outer.isCancelled)
    }

    /// Returns the names of the tables of databases that a job writes.
    private func databaseTables(of draft: JobDraft) -> Set<String> {
        let targets = draft.targets.filter { self.formats.connector(of: $0.reference).traits.hasTypedRows }
        return Set(targets.compactMap { $0.table?.name ?? $0.reference.paths.first })
    }

    func noteCommit(of draft: JobDraft) { self.committedTables.formUnion(self.databaseTables(of: draft)) }

    func warnOfKeptRows(_ draft: JobDraft) {
        guard self.session.options.settings.overwritesOutput else { return }
        for name in self.databaseTables(of: draft).sorted() { self.notify(JobWarning.notOverwritten(name)) }
    }

    /// Names the tables whose rows a second run would write again after a failure.
    func warnOfCommits() {
        guard !self.committedTables.isEmpty else { return }
        let names = self.committedTables.sorted().joined(separator: ", ")
        self.notify("the output of earlier statements to \(names) was already committed, and remains")
    }
}
