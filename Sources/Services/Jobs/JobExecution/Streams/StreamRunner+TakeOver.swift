internal import ConnectorKit
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import Platform
internal import Storage
internal import WorkerService

/// The start of a stream that takes over the sinks of the run that wrote its savepoint.
extension StreamRunner {
    /// Resumes the sinks, and returns the newest checkpoint whose output one of them already has.
    func takeOverSinks(from manifest: CheckpointManifest) throws(ConnectorError) -> Int64 {
        var newest: Int64 = 0
        let warn = self.job.options.warn
        for (name, sink) in self.sinks {
            let tokens = manifest.tokens(of: name)
            let epoch = try self.job.waiting(for: sink.summary) { () throws(ConnectorError) -> Int64? in
                let epoch = try sink.newestEpoch(besides: tokens)
                guard epoch != .max else {
                    let message = "cannot take over \(sink.summary): the earlier run has written its final output there"
                    throw ConnectorError(.user, retry: .never, message + "; choose another output")
                }
                try self.refuseRepetition(of: epoch, from: manifest.number)
                let staged = Self.staged(tokens, in: sink)
                if staged.isEmpty, !tokens.isEmpty, try sink.newestEpoch(besides: []) == nil {
                    warn("'\(sink.summary)' has none of the output up to the savepoint, which is not written again")
                }
                try sink.resumeStream(keeping: staged)
                try sink.commitEpoch(staged)
                return epoch
            }
            newest = max(newest, epoch ?? 0)
        }
        warn("taking over from checkpoint \(manifest.number) of \(Timestamp.text(manifest.createdAt))")
        return newest
    }

    /// Omits the tokens of local files that no longer exist, because they were committed or their disk was lost.
    private static func staged(_ tokens: [String], in sink: any StreamSink) -> [String] {
        guard sink.capabilities.writesFiles, sink.capabilities.probe == nil else { return tokens }
        return tokens.filter { token in
            do throws(EnvironmentError) { _ = try LocalDisk().openFile("\(sink.summary)/\(token)") } catch {
                return error.reason != .notFound
            }
            return true
        }
    }
}
