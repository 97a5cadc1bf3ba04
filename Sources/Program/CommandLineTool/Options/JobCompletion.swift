import APIClient
import ArgumentParser
import ControlAPI
import Foundation

/// Shell completion for job IDs.
///
/// It offers the cluster's jobs, newest first.
enum JobCompletion {
    static let kind = CompletionKind.custom { words, _, prefix in JobCompletion.ids(words, prefix) }

    /// Completion for an argument that is either a job ID or a directory.
    static let kindOrDirectory = CompletionKind.custom { words, _, prefix in
        JobCompletion.ids(words, prefix) + JobCompletion.directories(prefix)
    }

    /// The request timeout.
    ///
    /// It is short so that the shell does not appear to hang.
    private static let seconds: Int64 = 2

    /// The maximum number of completions.
    ///
    /// A longer list would not be useful.
    private static let limit = 100

    private struct Job: Decodable { let id: String }

    private static func ids(_ words: [String], _ prefix: String) -> [String] {
        var server = ServerAddress()
        server.server = words.firstIndex(of: "--server").flatMap { place in
            words.indices.contains(place + 1) ? words[place + 1] : nil
        }
        guard let client = try? server.client(),
            let reply = try? client.send(.get, "/v1/jobs", seconds: self.seconds),
            let jobs = try? JSONDecoder().decode([Job].self, from: Data(reply.body))
        else { return [] }
        return Array(jobs.reversed().map(\.id).filter { $0.hasPrefix(prefix) }.prefix(self.limit))
    }

    private static func directories(_ prefix: String) -> [String] {
        let parent = prefix.lastIndex(of: "/").map { String(prefix[...$0]) } ?? ""
        let names = (try? FileManager.default.contentsOfDirectory(atPath: parent.isEmpty ? "." : parent)) ?? []
        return names.sorted().map { parent + $0 }.filter { path in
            path.hasPrefix(prefix) && (try? FileManager.default.contentsOfDirectory(atPath: path)) != nil
        }
    }
}
