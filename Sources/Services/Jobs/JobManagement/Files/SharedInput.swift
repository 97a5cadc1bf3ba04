internal import ConnectorKit
internal import CoreTypes
package import JobExecution
internal import Platform
internal import WireFormat
internal import WorkerService

/// A check that the nodes of a SQL job see the same input files as its manager.
///
/// The manager derives the plan from its own files, and any worker may read any split. A node on which the pattern
/// matches different files would therefore make the result incomplete or ambiguous.
struct SharedInput: Sendable {
    let connectors: any ConnectorResolver
    let survey: FileSurvey
    let ownNode: ReplicaID

    /// The hint that is appended to every error about files that exist on only some nodes.
    static let advice =
        "a SQL job needs the same files on every node, so put them on a shared file system or copy them to all nodes"

    /// Returns the nodes that have the same files as the manager, omitting nodes that have none of them or do not
    /// respond.
    ///
    /// - Throws: An error if a node has different files.
    func nodes(reading inputs: [FilePatterns], among candidates: [ReplicaID]) throws(ConnectorError) -> Set<ReplicaID> {
        var nodes = Set(candidates)
        let others = candidates.filter { $0 != self.ownNode }
        for input in inputs.flatMap(\.parts) where !others.isEmpty {
            let agreeing = try self.nodes(reading: input, among: others)
            nodes.formIntersection(agreeing.union([self.ownNode]))
        }
        return nodes
    }

    private func nodes(reading input: FilePatterns, among others: [ReplicaID]) throws(ConnectorError) -> Set<ReplicaID>
    {
        let listing = FileListing(input: input, framing: .whole(lengthLimit: .max), targetBytes: 1 << 40)
        let splits = try self.connectors.makeSource(input.settings)
            .enumerateSplits(framing: listing.framing, targetBytes: listing.targetBytes)
        let digests = self.survey.digests(
            of: ListCommand(listing: listing, number: SystemEntropy().next()),
            among: others
        )
        .compactMapValues { try? $0.get() }
        let own = splits.digest
        var different = digests.filter { $0.value != own }.map(\.key)
        let asked = digests.keys.sorted() + [self.ownNode]
        let contents = self.survey.locality(of: FileSurvey.sample(of: splits), listing, among: asked, isVital: true)
            .seeing
        if let own = contents[self.ownNode] { different += contents.filter { $0.value != own }.map(\.key) }
        guard let node = different.min() else { return Set(contents.keys) }
        throw ConnectorError(
            .user,
            retry: .never,
            "cannot read '\(input.summary)': the files on node \(node) differ from those on node \(self.ownNode); "
                + Self.advice
        )
    }
}

extension FileSurvey {
    /// Returns `home` and those candidates on which the inputs are the same files as on `home`.
    func nodes(sharing inputs: [FilePatterns], with home: ReplicaID, among candidates: [ReplicaID]) -> Set<ReplicaID> {
        var nodes = Set(candidates).union([home])
        for input in inputs.flatMap(\.parts) where nodes.count > 1 {
            let listing = FileListing(input: input, framing: .whole(lengthLimit: .max), targetBytes: 1 << 40)
            let order = ListCommand(listing: listing, number: SystemEntropy().next())
            guard case .success(let splits) = self.list(order, on: home) else { return [home] }
            let digests = self.digests(of: order, among: nodes.sorted()).compactMapValues { try? $0.get() }
            let listed = digests.filter { $0.value == splits.digest }.keys.sorted()
            let contents = self.locality(of: Self.sample(of: splits), listing, among: listed, isVital: true).seeing
            nodes = Set(contents.filter { $0.value == contents[home] }.keys).union([home])
        }
        return nodes
    }
}

extension FilePatterns {
    /// Returns the form in which a program's process sends the inputs of a batch job to its manager.
    package static func bytes(of inputs: [FilePatterns]) -> [UInt8] {
        var writer = MessageWriter()
        writer.write(inputs) { input, writer in input.write(to: &writer) }
        return writer.bytes
    }

    static func inputs(in bytes: [UInt8]) throws(MessageError) -> [FilePatterns] {
        var reader = MessageReader(bytes)
        return try reader.readArray { reader throws(MessageError) in try FilePatterns(from: &reader) }
    }
}
