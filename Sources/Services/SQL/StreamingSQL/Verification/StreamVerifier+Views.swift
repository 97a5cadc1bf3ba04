package import Columns
internal import CoreTypes
internal import Locks
package import QueryExecution
internal import Storage
internal import StreamQuery
internal import ViewSnapshots

/// The verification of materialized views, whose rows are in the checkpoint itself, so that their jobs can keep running.
extension StreamVerifier: ViewVerifier {
    /// The number of attempts to load a checkpoint before a newer one replaces it.
    private static let loadAttemptLimit = 20

    /// The memory for the rows of a view, above which they spill.
    private static let memoryBytes = 64 << 20

    fileprivate func load(_ stream: String, _ fields: [Field]) throws(QueryError) -> (VerifiedCheckpoint, ViewSnapshot)
    {
        let (blobs, space) = (
            FetchedBlobs(), RunSpace(memoryBytes: Self.memoryBytes, spillDirectory: self.options.spillDirectory)
        )
        var problem = "the view must be verified on its cluster"
        for _ in 0..<Self.loadAttemptLimit {
            let checkpoint = try self.newestCheckpoint(stream)
            guard let fetch = self.fetchBlob, let view = ViewCheckpoint(checkpoint.manifest) else { break }
            do { return (checkpoint, try blobs.load(view, fields, after: nil, in: space, fetch: fetch)) } catch {
                problem = "\(error)"
            }
        }
        throw QueryError("no-checkpoint", "cannot read the rows of the view: \(problem)", cause: .transient)
    }

    func verify(view draft: StreamDraft, _ lowered: LoweredQuery) throws(QueryError) {
        let (checkpoint, snapshot) = try self.load(draft.name, draft.outputs[0].fields)
        let run = Verification(draft, lowered, checkpoint, options: self.options)
        let verdicts = run.compare([Result { () throws(QueryError) in try NetRows(snapshot, run.budget) }])
        self.results.withLock { $0.append(Report(checkpoint: checkpoint.manifest.number, verdicts: verdicts)) }
    }

    package func verify(batchView draft: StreamDraft) throws(QueryError) {
        let (checkpoint, snapshot) = try self.load(draft.name, draft.outputs[0].fields)
        let (options, output) = (Verification.halvingMemory(self.options), draft.outputs[0])
        let budget = RowBudget(limitBytes: Int(options.memoryBytes ?? 0))
        let results = Mutex(NetRows(budget))
        try draft.recompute([output.plan], options: options) { _, batch throws(QueryError) in
            try results.withLock { rows throws(QueryError) in try rows.apply(ChangeBatch(batch)) }
        }
        let expected = results.withLock { $0 }
        let inexact = output.fields.indices.filter { output.fields[$0].type == .double }
        let excess = expected.subtracting(try NetRows(snapshot, budget), inexact: inexact)
        var verdict = SinkVerdict(sink: output.name, expectedCount: expected.counts.values.reduce(0, +))
        Verification.describe(excess, output.fields, in: &verdict)
        verdict.outcome = excess.isEmpty ? .equal : .undecided
        verdict.reasons = excess.isEmpty ? [] : ["the input may have changed since the view was refreshed"]
        self.results.withLock { [verdict] in
            $0.append(Report(checkpoint: checkpoint.manifest.number, verdicts: [verdict]))
        }
    }
}

extension QueryOptions {
    /// Makes a batch view read other views from their checkpoints, given a verifier for the job of each name.
    package mutating func readViews(with verifier: @escaping @Sendable (String) throws -> StreamVerifier) {
        self.setViewTables { name, fields throws(QueryError) in
            do { return ViewTable(name, fields, try verifier(name).load("", fields).1) } catch {
                throw QueryError("no-checkpoint", "cannot read the view '\(name)': \(error)", cause: .transient)
            }
        }
    }
}

extension NetRows {
    fileprivate init(_ snapshot: ViewSnapshot, _ budget: RowBudget) throws(QueryError) {
        self.init(budget)
        let rows = try snapshot.changes(since: nil)
        while let changes = rows.next() { try self.apply(changes) }
    }
}
