import ArgumentParser
import BackupStorage
import ConnectorCatalog
private import Glibc
import ObjectStorage
import Platform

/// The options of `weir node` that schedule backups.
struct BackupOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Back up the cluster's programs, streams and data below this prefix, with the node's AWS credentials.",
            valueName: "s3://bucket/prefix"
        ),
        transform: OptionValue.bucket
    )
    var backupTo: ObjectURL?

    @Option(help: ArgumentHelp("The interval between backups.", valueName: "time"))
    var backupInterval = "1h"

    @Option(help: ArgumentHelp("The number of complete backups to retain.", valueName: "n"))
    var backupRetention = 24

    /// The variable in which a node passes the location to its workers, which download savepoints from it.
    private static let variable = "WEIR_BACKUP_LOCATION"

    /// The bounds of the time for which a request is retried, so that an outage is soon reported as a failure.
    private static let retrySeconds: ClosedRange<Int64> = 5...60

    func validate() throws {
        guard (try? TimeValue.positive(self.backupInterval)) ?? 0 >= 1_000 else {
            throw ValidationError("cannot use --backup-interval '\(self.backupInterval)': it must be from 1s to 8784h")
        }
        guard (1...1_000).contains(self.backupRetention) else {
            throw ValidationError("cannot use --backup-retention \(self.backupRetention): it must be from 1 to 1000")
        }
    }

    /// Returns the node's settings and passes the location to its workers; call it before any thread starts.
    func activate() -> BackupSettings? {
        ProcessEnvironment.set(Self.variable, to: self.backupTo?.text ?? "")
        guard let location = self.backupTo, let interval = try? TimeValue.positive(self.backupInterval) else {
            return nil
        }
        let seconds = min(max(interval / 1_000, Self.retrySeconds.lowerBound), Self.retrySeconds.upperBound)
        let stores = ConnectorCatalog.operatorStores(defaults: ["s3.retry-timeout": "\(seconds)s"])
        var settings = BackupSettings(location: location, stores: stores)
        (settings.intervalMilliseconds, settings.retainedCount) = (interval, self.backupRetention)
        return settings
    }

    /// The settings of a worker's node.
    static var inherited: BackupSettings? {
        ProcessEnvironment.value(self.variable).flatMap { ObjectURL($0) }.map {
            BackupSettings(location: $0, stores: ConnectorCatalog.operatorStores(defaults: [:]))
        }
    }
}

/// The settings with which a command accesses a bucket.
struct BucketOptions: ParsableArguments {
    @Option(
        name: .customShort("D"),
        help: ArgumentHelp("Set a parameter, such as s3.endpoint.", valueName: "name=value")
    )
    var parameters: [String] = []

    func validate() throws {
        guard self.parameters.allSatisfy({ $0.contains("=") }) else { throw ValidationError("-D needs name=value") }
    }

    var values: [String: String] {
        let pairs = self.parameters.map { $0.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false) }
        return Dictionary(pairs.map { (String($0[0]), String($0[1])) }) { $1 }
    }

    func folder(_ url: ObjectURL) throws -> BackupFolder { try Self.folder(url, self.values) }

    static func folder(_ url: ObjectURL, _ parameters: [String: String]) throws -> BackupFolder {
        try BackupFolder(url, in: ConnectorCatalog(defaults: ConnectorDefaults.values(parameters)).stores)
    }
}

extension OptionValue {
    /// The maximum length of a URL, which leaves room for the names below it in a key of 1,024 bytes.
    private static let urlBytesLimit = 768

    static func bucket(_ text: String) throws -> ObjectURL {
        guard let url = ObjectURL(text), !url.isWeb, !url.bucket.isEmpty, !url.bucket.contains("@"),
            text.utf8.count <= self.urlBytesLimit
        else {
            throw ValidationError("a URL must look like s3://bucket/prefix, in at most \(self.urlBytesLimit) bytes")
        }
        return url
    }

    static func pathOrBucket(_ text: String) throws -> String {
        ObjectURL(text) == nil ? try self.path(text) : try self.bucket(text).text
    }

    static func fileOrObject(_ text: String) throws -> String {
        if let url = ObjectURL(text), url.key == url.folderPrefix {
            throw ValidationError("a URL must name an object, such as s3://bucket/data.jsonl")
        }
        return try self.pathOrBucket(text)
    }
}
