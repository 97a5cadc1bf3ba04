internal import CatalogCore
internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import JobManagement
internal import JobsCore
internal import QueryExecution

/// The search for the views whose tables or columns make a capture fail, so that it can continue without them.
struct CaptureWatch {
    let store: any CatalogStore
    let connectors: @Sendable ([String: String]) -> any ConnectorResolver
    private let probes = BackgroundSteps()

    /// The outcome of a probe, after which the next one waits longer.
    private struct Unsettled: Error {}

    /// Returns the trouble of a capture's current job, and checks the tables of its readers while it has any.
    func examine(
        _ capture: StoredObject,
        _ job: JobCatalog.Job,
        doubt: String?,
        in catalog: CatalogState
    ) -> CapturePlanner.Trouble? {
        assert(capture.isCapture, "only a capture has readers to exclude")
        let (failure, readers) = (job.programFailure, catalog.readers(ofCapture: capture.key.name))
        let hasFailedTable: Bool = capture.current?.capture?.parts.contains { $0.copy?.state == .failed } == true
        if failure != nil || capture.current?.snapshotCause != nil || hasFailedTable
            || readers.contains(where: { $0.generation.exclusion != nil })
        {
            self.probes.start(job.id) { [store, connectors] _ in
                try Self.probe(readers, in: catalog, store, connectors([:]))
                throw Unsettled()
            }
        }
        guard let current = capture.current, let cause = doubt ?? failure?.message else { return nil }
        let needsSnapshot = doubt != nil || failure?.fault == .needsSnapshot || failure?.fault == .undecodable
        return .init(of: current.id, cause: Self.withoutAdvice(cause), needsSnapshot: needsSnapshot)
    }

    /// Returns what a checkpoint of a capture shows about its tables.
    static func report(on capture: Generation, _ checkpoint: ViewCheckpoint?) -> TableReport {
        guard let checkpoint, checkpoint.isReady else { return TableReport() }
        let unread: [Int: String] = checkpoint.viewInput.unreadTables
        var failures: [Int: String?] = [:]
        for number in capture.capture?.numbers ?? [] where unread[number] != "" {
            guard unread[number] != nil || ViewCheckpoint(checkpoint.manifest, part: number) != nil else { continue }
            failures.updateValue(unread[number].map(Self.withoutAdvice), forKey: number)
        }
        return TableReport(of: capture.id, failures: failures)
    }

    /// Removes the advice to take a snapshot by hand.
    private static func withoutAdvice(_ cause: String) -> String {
        cause.replacing("; " + SnapshotAdvice.text, with: "").replacing(
            SnapshotAdvice.text,
            with: "wait for the snapshot"
        )
    }

    private static func probe(
        _ readers: [(view: StoredObject, generation: Generation)],
        in catalog: CatalogState,
        _ store: any CatalogStore,
        _ connectors: any ConnectorResolver
    ) throws {
        var problems: [CapturedRows: String] = [:]
        for need in Set(readers.flatMap { $0.generation.capture?.parts ?? [] }) {
            problems[need] = try need.problem(secrets: catalog, connectors: connectors)
        }
        let found = readers.map { ($0.generation.capture?.parts ?? []).lazy.compactMap { problems[$0] }.first }
        // A problem that all readers have is one of the database, which the capture's own job reports.
        guard found.contains(nil), found != readers.map(\.generation.exclusion) else { return }
        try store.update { state in
            for ((view, generation), problem) in zip(readers, found) {
                state.annotate(generation.id, of: view.key, Generation.exclusionNote, problem)
            }
        }
    }
}
