package import BackupCore
internal import FoundationEssentials

/// The response of `/v1/backups`.
package struct BackupsDocument: Codable, Sendable {
    package let location: String

    /// The state of the schedule, or nil before its first attempt.
    package let status: BackupStatus?

    package init(location: String, status: BackupStatus?) { (self.location, self.status) = (location, status) }
}

/// The list of a backup's contents, which is stored as `backup.json`.
package struct BackupManifest: Codable, Sendable {
    package struct Job: Codable, Sendable {
        package let id: String

        /// The request that starts the job again, without its secrets.
        package var submission: SubmissionDocument

        /// The names of the parameters whose values were omitted.
        package var secrets: [String] = []

        /// Whether secrets in the program's text were masked, so that the text cannot run.
        package var isMasked = false
        package var isRunning = true

        /// Whether a stream reads the changes of a map, and therefore cannot resume in another cluster.
        package var readsChanges = false

        /// The streams whose savepoints are in the folder named after the job.
        package var streams: [String] = []

        /// Whether the program had started to commit a batch job, or nil in the backups of earlier releases.
        package var hasCommittedBatch: Bool?

        /// Whether the submission lacks top-level calls that the program has made, or nil in the backups of 0.6.0.
        package var lacksCalls: Bool?

        package init(id: String, submission: SubmissionDocument) { (self.id, self.submission) = (id, submission) }
    }

    package static let dataName = "data.jsonl"

    /// The maximum size of a manifest, beyond which a backup fails.
    package static let bytesLimit = 64 << 20
    private static let currentFormat = 1

    /// The start of the year 10000, in milliseconds since 1970.
    private static let timeLimit: Int64 = 253_402_300_800_000

    private var format = Self.currentFormat

    /// The start of the backup, in milliseconds since 1970.
    package let createdAt: Int64
    package var jobs: [Job] = []
    package var spaceCount = 0

    /// The CRC-32 of the store's snapshot.
    package var dataChecksum: UInt32?

    package init(createdAt: Int64) { self.createdAt = createdAt }

    /// Parses a manifest, or returns nil if it is damaged or has a later format.
    package init?(parsing bytes: [UInt8]) {
        guard let manifest = try? JSONDecoder().decode(Self.self, from: Data(bytes)),
            manifest.format == Self.currentFormat, (0..<Self.timeLimit).contains(manifest.createdAt)
        else { return nil }
        self = manifest
    }
}
