internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import Storage

/// The journal in which a run of `weir run` records its top-level calls until it has ended normally.
///
/// Several programs can share a store, so a journal's number consists of the hashes of the file's name, of the streams,
/// and of the text and the parameters. A run that has the same file or the same streams is another version of the program.
struct LocalJournal: Sendable {
    private static let timeoutMilliseconds: Int64 = 10_000

    private static let hashBits: UInt64 = 21

    /// The largest prime of that many bits, so that a remainder depends on all bits of a hash.
    private static let hashModulus: UInt64 = 2_097_143

    private let number: UInt64

    /// Whether the user has accepted that the calls of an unfinished run are made again.
    private let startsOver: Bool
    private let definesStream: Bool

    /// Returns nil unless the program has a store of its own that outlasts it.
    init?(_ program: Program, _ options: RunOptions) {
        guard let origin = options.streaming.origin, options.streaming.stateDirectory != nil, program.hasStoredValues,
            !program.joinsCluster
        else { return nil }
        // In a shared store, streams of the same name differ in their state directories.
        let directory: String? = options.dataDirectory == nil ? nil : options.streaming.stateDirectory
        let streams: String = program.streamNames.joined(separator: " ") + (directory.map(StreamCalls.canonical) ?? "")
        let hashes: [UInt64] = [
            CheckpointManifest.hash((origin.program.split(separator: "/").last ?? "").utf8),
            CheckpointManifest.hash(streams.utf8),
            CheckpointManifest.hash(program.source.bytes + origin.parameters.utf8),
        ]
        self.number = hashes.reduce(0) { $0 << Self.hashBits | $1 % Self.hashModulus }
        self.startsOver = options.streaming.allowsDuplicates
        self.definesStream = program.definesStream
    }

    /// A lock excludes other runs, so all of them have the same epoch.
    var journal: ProgramJournal { ProgramJournal(job: self.number, epoch: 1) }

    /// Returns the journals of other versions of the program that this run continues, and removes the rest.
    ///
    /// Without a stream to resume, an edited program is a new one.
    func begin(in log: any DataLog) throws(EvaluationError.Code) -> [UInt64] {
        let stored: [UInt64] = log.inspect { $0.bytes.keys.compactMap { ProgramJournal.job(ofSpace: $0) } } ?? []
        let others: [UInt64] = stored.sorted().filter { other in
            let (file, streams) = ((other ^ self.number) >> Self.hashBits).quotientAndRemainder(
                dividingBy: 1 << Self.hashBits
            )
            return (file == 0 || streams == 0 && self.definesStream) && (other != self.number || self.startsOver)
        }
        if self.definesStream, !self.startsOver { return others }
        for other in others { try Self.remove(other, from: log) }
        return []
    }

    /// Removes the journal, so that the next run is a new one.
    func end(in log: any DataLog) throws(EvaluationError.Code) { try Self.remove(self.number, from: log) }

    static func remove(_ number: UInt64, from log: any DataLog) throws(EvaluationError.Code) {
        let outcome = try DataCalls(log, timeoutMilliseconds: Self.timeoutMilliseconds) { false }
            .commit(ProgramJournal.removal(of: number))
        guard case .done = outcome else { throw DataCalls.refusal(outcome) }
    }
}
