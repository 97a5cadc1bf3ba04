package import ClusterService
internal import ConnectorKit
package import CoreTypes
package import JobExecution
package import JobsCore

/// An asynchronous client that asks nodes about the input and the output of a job.
package struct FilesClient: Sendable {
    private let node: ClusterNode

    /// The number of relative paths, and of meanings of each, that a submission explains.
    private static let explainedLimit: Int = 4

    package init(_ node: ClusterNode) { self.node = node }

    /// What the relative paths of a program mean on the nodes.
    package enum RelativePaths: Sendable {
        /// A sentence for each path, or none if the nodes and the client have one working directory.
        case remarks([String])
        /// The reason why the job would read other files than those that the client has under the same path.
        case ambiguous(String)
    }

    /// Compares the meanings of a program's relative paths, given the client's working directory if it is known.
    package func relativePaths(
        of program: ProgramReview,
        from client: String?,
        among nodes: [ReplicaID]
    ) async -> RelativePaths {
        let all = FilePatterns(patterns: program.inputs.flatMap(\.patterns) + program.outputs, isRecursive: nil)
        let paths = Set(all.parts.flatMap(\.patterns).filter { !$0.hasPrefix("/") && $0 != "-" }).sorted()
        guard !paths.isEmpty else { return .remarks([]) }
        let request = NodeRequest.file(.probe([], isDetailed: false))
        var directories: [String: [UInt32]] = [:]
        for (node, reply) in await self.node.ask(request, of: nodes, milliseconds: FileSurvey.quickMilliseconds) {
            guard let probe = DirectoryProbe(reply) else { continue }
            directories[probe.workingDirectory == "/" ? "" : probe.workingDirectory, default: []].append(node.node)
        }
        func explained(_ path: String) -> String {
            let meanings = directories.sorted { $0.key < $1.key }.prefix(Self.explainedLimit).map {
                "'\($0.key)/\(path)' on \($0.value.nodeList)"
            }
            return "the relative path '\(path)' starts in the working directory of each node"
                + (meanings.isEmpty ? "" : ", so it means " + meanings.joined(separator: " and "))
        }
        let own: String? = client.map { $0 == "/" ? "" : $0 }
        if let own, Array(directories.keys) == [own] { return .remarks([]) }
        if let own, !directories.isEmpty, directories[own] == nil {
            let inputs: [String] = paths.filter(Set(program.inputs.flatMap(\.patterns)).contains)
            for path in inputs.prefix(Self.explainedLimit) where await self.exists("\(own)/\(path)", on: nodes) {
                return .ambiguous("\(explained(path)), and not '\(own)/\(path)'; give the absolute path")
            }
        }
        return .remarks(paths.prefix(Self.explainedLimit).map(explained))
    }

    private func exists(_ pattern: String, on nodes: [ReplicaID]) async -> Bool {
        let request = NodeRequest.find([FilePatterns(patterns: [pattern], isRecursive: nil)])
        let replies = await self.node.ask(request, of: nodes, milliseconds: FileSurvey.quickMilliseconds)
        return replies.values.contains { if case .locality(let found) = $0 { found == [.seen] } else { false } }
    }

    /// Returns the visibility of a program's inputs on the nodes.
    package func locality(of program: ProgramReview, among nodes: [ReplicaID]) async -> InputLocality {
        let inputs = program.inputs
        guard !inputs.isEmpty else { return InputLocality([], nodes: nodes, replies: [:]) }
        let replies = await self.node.ask(.find(inputs), of: nodes, milliseconds: FileSurvey.quickMilliseconds)
        return InputLocality(inputs, nodes: nodes, replies: replies)
    }

    /// The result of requesting a job's output.
    package enum Results: Sendable {
        case page(JobOutput.Page)
        /// The node that should have the output does not, and the value explains why.
        case missing(String)
        /// No node responded.
        case silence
    }

    /// Returns a page of a job's output.
    ///
    /// The page is requested from the node that ran the program or from the job's manager, which may be the only node
    /// that
    /// can see the output. `byteCount` is the size of a batch job's output, or nil for a stream.
    package func results(
        of job: JobCatalog.Job,
        in directory: String,
        holding byteCount: Int64?,
        from place: JobOutput.Place
    ) async -> Results {
        let request = NodeRequest.results(directory, holding: byteCount, from: place)
        var results = Results.silence
        for target in [byteCount == nil ? job.workers.first : nil, job.manager].compactMap(\.self) {
            switch await self.node.ask(request, of: [target], milliseconds: FileSurvey.quickMilliseconds)[target] {
            case .page(let lines, let next):
                if let next = JobOutput.Place(next) { return .page(JobOutput.Page(lines: lines, next: next)) }
            case .unseen(let reason): results = .missing("node \(target) reports: \(reason)")
            default: continue
            }
        }
        return results
    }
}
