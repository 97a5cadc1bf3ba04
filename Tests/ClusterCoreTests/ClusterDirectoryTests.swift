import CoreTypes
import Testing

@testable import ClusterCore

@Suite struct ClusterDirectoryTests {
    private let first = ReplicaID(node: 1)

    @Test func `nodes are numbered in the order in which they are admitted`() {
        var directory = ClusterDirectory()

        #expect(directory.admit(1) == .done(number: 1))
        #expect(directory.admit(2) == .done(number: 2))
        #expect(directory.sortedNodes.map(\.id.node) == [1, 2])
    }

    @Test func `a joining node that retries gets the same number`() {
        var directory = ClusterDirectory()
        _ = directory.admit(1)

        #expect(directory.admit(1) == .done(number: 1))
        #expect(directory.nodes.count == 1)
    }

    @Test func `a status change records its log index as a fencing epoch`() {
        var directory = ClusterDirectory()
        _ = directory.admit(1)

        _ = directory.perform(.judge(self.first, .down), at: 5)
        _ = directory.perform(.judge(self.first, .down), at: 6)

        #expect(directory.nodes[1]?.status == .down)
        #expect(directory.nodes[1]?.since == LogIndex(rawValue: 5))
    }

    @Test func `a node that has left cannot be marked up again`() {
        var directory = ClusterDirectory()
        _ = directory.admit(1)
        _ = directory.perform(.judge(self.first, .left), at: 2)

        #expect(directory.perform(.judge(self.first, .up), at: 3) == .refused)
        #expect(directory.nodes[1]?.status == .left)
    }

    @Test func `a node that has left frees its slot and is still known to have left`() {
        var directory = ClusterDirectory()
        for number in 0..<ClusterDirectory.nodesLimit {
            let birth = IdempotencyKey(bytes: [UInt8(number >> 8), UInt8(number & 255)])
            guard let birth else { continue }
            _ = directory.perform(.admit(birth: birth, address: "a:1", httpAddress: "", roles: []), at: 1)
        }
        #expect(directory.admit(7) == .refused)
        _ = directory.perform(.judge(ReplicaID(node: 5), .left), at: 2)

        #expect(directory.admit(7) == .done(number: UInt32(ClusterDirectory.nodesLimit) + 1))
        #expect(directory.nodes.count == ClusterDirectory.nodesLimit)
        #expect(directory.hasLeft(5))
        #expect(!directory.hasLeft(6))
        #expect(!directory.hasLeft(UInt32(ClusterDirectory.nodesLimit) + 2))
    }

    @Test func `a leaving node can only change to left`() {
        var directory = ClusterDirectory()
        _ = directory.admit(1)
        _ = directory.perform(.judge(self.first, .leaving), at: 2)

        _ = directory.perform(.judge(self.first, .down), at: 3)
        #expect(directory.nodes[1]?.status == .leaving)
        _ = directory.perform(.judge(self.first, .left), at: 4)
        #expect(directory.nodes[1]?.status == .left)
    }

    @Test func `node labels survive a snapshot`() throws {
        let labels = try NodeLabels(["zone=a", "gpu=yes"])
        var directory = ClusterDirectory()
        _ = directory.admit(1)
        _ = directory.admit(2)

        #expect(directory.perform(.label(self.first, labels), at: 2) == .done(number: 1))
        #expect(directory.perform(.label(ReplicaID(node: 9), labels), at: 3) == .refused)

        var restored = ClusterDirectory()
        let part = try #require(directory.part(0))
        let isRestored = restored.restore(part[...])

        #expect(isRestored)
        #expect(restored.nodes[1]?.labels == labels)
        #expect(restored.nodes[2]?.labels.isEmpty == true)
    }

    @Test func `timeouts that would prevent a stable leader are refused`() {
        #expect(GroupTimes(electionTimeout: 150, heartbeatInterval: 50) != nil)
        #expect(GroupTimes(electionTimeout: 150, heartbeatInterval: 100) == nil)
        #expect(GroupTimes(electionTimeout: 150, heartbeatInterval: 0) == nil)
        #expect(GroupTimes(electionTimeout: 20, heartbeatInterval: 10) == nil)
    }

    @Test func `a group keeps its original founders`() {
        var directory = ClusterDirectory()
        _ = directory.perform(.createGroup(name: "a", service: "maps", founders: [self.first], times: nil), at: 1)
        _ = directory.perform(.createGroup(name: "a", service: "maps", founders: [], times: nil), at: 2)

        #expect(directory.groups["a"]?.founders == [self.first])
        #expect(directory.reply(Array("a".utf8)) == [1])
        #expect(directory.reply(Array("b".utf8)) == [])
    }

    @Test func `a group belongs to the service for which it was created`() throws {
        var directory = ClusterDirectory()
        let make = DirectoryCommand.createGroup(name: "a", service: "counters", founders: [self.first], times: nil)
        let command = try #require(DirectoryCommand(make.encoded))

        #expect(command == make)
        #expect(directory.perform(command, at: 1) == .done(number: 0))
        let other = DirectoryCommand.createGroup(name: "a", service: "maps", founders: [self.first], times: nil)
        #expect(directory.perform(other, at: 2) == .refused)
        var restored = ClusterDirectory()
        let isRestored = restored.restore(try #require(directory.part(0))[...])
        #expect(isRestored)
        #expect(restored.groups["a"]?.service == "counters")
    }

    @Test(arguments: [("settings", "maps"), (".jobs", "jobs")])
    func `versions that predate services can read the groups of jobs and maps`(name: String, service: String) {
        let command = DirectoryCommand.createGroup(name: name, service: service, founders: [self.first], times: nil)

        #expect(command.encoded.first == 4)
        #expect(DirectoryCommand(command.encoded) == command)
    }

    @Test func `a directory restored from its snapshot part equals the original`() throws {
        var directory = ClusterDirectory()
        for birth in 1...5 as ClosedRange<UInt8> { _ = directory.admit(birth) }
        _ = directory.perform(.judge(self.first, .down), at: 8)
        let times = GroupTimes(electionTimeout: 300, heartbeatInterval: 100)
        _ = directory.perform(.createGroup(name: "a", service: "maps", founders: [self.first], times: times), at: 9)
        _ = directory.perform(.createGroup(name: "b", service: "maps", founders: [self.first], times: nil), at: 10)
        let part = try #require(directory.part(0))
        var restored = ClusterDirectory()

        let isRestored = restored.restore(part[...])

        #expect(isRestored)
        #expect(restored.part(0) == part)
        #expect(restored.groups["a"]?.times == times)
        #expect(restored.admit(6) == .done(number: 6))
        #expect(restored.admit(2) == .done(number: 2))
    }

    @Test(arguments: 0..<200 as Range<UInt64>)
    func `a corrupt snapshot part is either read or refused without changing the directory`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var directory = ClusterDirectory()
        for birth in 1...3 as ClosedRange<UInt8> { _ = directory.admit(birth) }
        var part = try #require(directory.part(0))
        part[random.next(in: 0..<part.count)] = UInt8(truncatingIfNeeded: random.next())
        var restored = ClusterDirectory()

        if !restored.restore(part[...]) { #expect(restored.nodes.isEmpty) }
        let isCutOneRead = restored.restore(part.dropLast(random.next(in: 1..<part.count)))
        #expect(!isCutOneRead)
    }
}

extension ClusterDirectory {
    mutating func perform(_ command: DirectoryCommand, at index: UInt64) -> DirectoryOutcome? {
        (try? self.apply(command.encoded, at: LogIndex(rawValue: index))).flatMap { DirectoryOutcome($0) }
    }

    mutating func admit(_ birth: UInt8) -> DirectoryOutcome? {
        guard let birth = IdempotencyKey(bytes: [birth]) else { return nil }
        return self.perform(.admit(birth: birth, address: "a:1", httpAddress: "a:2", roles: .all), at: 1)
    }
}
