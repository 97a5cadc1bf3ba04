import CoreTypes
import Testing

@testable import ClusterCore

/// Tests the directory during a rolling upgrade, when some members run a release that does not report service versions.
@Suite struct MixedClusterTests {
    private static let makeShop = DirectoryCommand.createGroup(name: "a", service: "shops", founders: [], times: nil)

    /// Returns a directory whose members report the given service versions.
    ///
    /// A nil entry is a member that reports none.
    private static func directory(_ statements: [String?]) throws -> ClusterDirectory {
        var directory = ClusterDirectory()
        for (place, statement) in statements.enumerated() {
            _ = directory.admit(UInt8(place + 1))
            if let statement { _ = directory.perform(try Self.saying(statement, place + 1), at: 2) }
        }
        return directory
    }

    private static func saying(_ text: String, _ node: Int) throws -> DirectoryCommand {
        .label(ReplicaID(node: UInt32(node)), try #require(NodeLabels(text: "weir.reads=\(text)")))
    }

    @Test func `a service's group cannot be created until all members support the service`() throws {
        var directory = try Self.directory(["shops.1", nil, "queues.1"])

        #expect(directory.perform(Self.makeShop, at: 3) == .outdated(number: 2))
        #expect(directory.nodes(without: "shops").map(\.id.node) == [2, 3])
        _ = directory.perform(try Self.saying("shops.1", 2), at: 4)
        #expect(directory.perform(Self.makeShop, at: 5) == .outdated(number: 3))
        _ = directory.perform(try Self.saying("shops.2", 3), at: 6)

        #expect(directory.perform(Self.makeShop, at: 7) == .done(number: 0))
        #expect(directory.commonVersions["shops"] == 1)
    }

    @Test(arguments: [(ClusterDirectory.Node.Status.down, 0), (.leaving, 0), (.left, 1)])
    func `a member limits the common version until it has left`(
        status: ClusterDirectory.Node.Status,
        version: Int
    ) throws {
        var directory = try Self.directory(["shops.1", nil])

        _ = directory.perform(.judge(ReplicaID(node: 2), status), at: 3)

        #expect(directory.commonVersions["shops"] == version)
    }

    @Test func `a downgraded node lowers the common version again`() throws {
        var directory = try Self.directory(["shops.1", "shops.1"])

        // An older release sends this command when it finds labels that it was not configured with.
        _ = directory.perform(.label(ReplicaID(node: 2), NodeLabels()), at: 3)

        #expect(directory.commonVersions == .unreported)
    }

    @Test func `a joining node needs to support only the formats that the cluster may have written`() throws {
        var directory = try Self.directory(["shops.2", "shops.2"])
        #expect(directory.service(beyond: .unreported) == nil)
        _ = directory.perform(Self.makeShop, at: 3)

        #expect(directory.admit(7) == .outdated(number: 0))
        #expect(directory.admit(7, saying: "shops.1") == .outdated(number: 0))
        #expect(directory.admit(7, saying: "shops.2") == .done(number: 3))
        #expect(directory.service(beyond: .unreported) == "shops")
        #expect(directory.nodes[3]?.labels.versions["shops"] == 2)
        // The node retries because the reply was lost.
        #expect(directory.admit(7) == .done(number: 3))
    }

    @Test func `a joining node cannot send its labels with its request if a member cannot read them`() throws {
        var directory = try Self.directory(["shops.1", nil])

        #expect(directory.admit(7, saying: "shops.1") == .outdated(number: 2))
        #expect(directory.admit(7) == .done(number: 3))
    }

    @Test func `a command from a newer version stops the replica, but malformed commands are skipped`() throws {
        var directory = try Self.directory([nil])
        let before = directory.part(0)

        #expect(throws: UnreadableCommand.self) { try directory.apply([8], at: LogIndex(rawValue: 3)) }
        let outcomes = try [[], [1], [5, 0]].map { try directory.apply($0, at: LogIndex(rawValue: 4)) }

        #expect(outcomes.allSatisfy { DirectoryOutcome($0) == .unreadable })
        #expect(directory.part(0) == before)
    }

    /// An older release applies command kinds up to 5 and skips the others.
    @Test(arguments: 0..<200 as Range<UInt64>)
    func `while an older release is a member, no change occurs that it cannot see`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        // The first node runs an older release and never leaves.
        var directory = try Self.directory([nil])
        var seen = directory
        for index in 3..<60 as Range<UInt64> {
            let command = Self.randomCommand(&random)
            let outcome = directory.perform(command, at: index)

            if command.encoded[0] <= 5 {
                #expect(seen.perform(command, at: index) == outcome, "seed \(seed), index \(index): \(command)")
            }
            #expect(seen.part(0) == directory.part(0), "seed \(seed), index \(index): \(command)")
        }
    }

    private static func randomCommand(_ random: inout SplitMix64) -> DirectoryCommand {
        let node = ReplicaID(node: UInt32(random.next(in: 2..<6)))
        let labels = NodeLabels(
            text: ["", "zone=a", "weir.reads=shops.1", "weir.reads=maps.2"][random.next(in: 0..<4)]
        )
        switch random.next(in: 0..<6) {
        case 0, 1:
            let birth = IdempotencyKey(bytes: [UInt8(random.next(in: 0..<6))])
            guard let birth else { return .label(node, NodeLabels()) }
            let said = random.chance(percent: 50) ? labels : nil
            return .admit(birth: birth, address: "a:1", httpAddress: "", roles: .all, labels: said)
        case 2, 3: return .label(node, labels ?? NodeLabels())
        case 4: return .judge(node, random.chance(percent: 50) ? .left : .down)
        default:
            let service = ["maps", "shops"][random.next(in: 0..<2)]
            return .createGroup(name: "\(service)-1", service: service, founders: [node], times: nil)
        }
    }
}

extension ClusterDirectory {
    fileprivate mutating func admit(_ birth: UInt8, saying text: String) -> DirectoryOutcome? {
        guard let birth = IdempotencyKey(bytes: [birth]) else { return nil }
        let labels = NodeLabels(text: "weir.reads=\(text)")
        return self.perform(.admit(birth: birth, address: "a:1", httpAddress: "", roles: .all, labels: labels), at: 9)
    }
}
