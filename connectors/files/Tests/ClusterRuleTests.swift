import ConnectorKit
import Testing

@testable import FilesConnector

@Suite struct ClusterRuleTests {
    private static let selection = FileSelection(patterns: ["/log/*"], isRecursive: nil)
    private static let name = "/log/a#1.2.3"

    private static func layout(
        disks: [UInt32: String],
        absent: [UInt32] = [],
        recalled: [String] = [],
        found: [UInt32: Recognition] = [:]
    ) throws -> FollowLayout {
        var survey = DirectorySurvey(own: 1)
        survey.absent = absent
        for (node, disk) in disks { survey.probes[node, default: DirectoryProbe()].disk = disk }
        let splits = recalled.map { StreamSplit(name: $0, position: 1) }
        return try FollowLayout(Self.selection, survey, recalled: splits) { names, node in
            names.map { _ in found[node] ?? .absent }
        }
    }

    @Test func `nodes that share a disk follow it as a local run does`() throws {
        #expect(try Self.layout(disks: [1: "a", 2: "a"], absent: [3], recalled: [Self.name]).isLocal)
    }

    @Test func `each disk has one follower`() throws {
        #expect(try Self.layout(disks: [1: "a", 2: "b", 3: "b"]).followers.keys.sorted() == [1, 2])
    }

    @Test func `a split without a node goes to the node that has its inode`() throws {
        let layout = try Self.layout(disks: [1: "a", 2: "b"], recalled: [Self.name], found: [1: .copy, 2: .original])

        #expect(layout.followers.mapValues { $0.map(\.name) } == [1: [], 2: [Self.name]])
    }

    @Test func `a split that no present node has waits for the absent ones`() throws {
        for name in [Self.name, "node3:" + Self.name] {
            #expect(try Self.layout(disks: [1: "a", 2: "b"], absent: [3], recalled: [name]).holders == [3])
        }
    }

    @Test func `a copy continues the split of an absent node`() throws {
        let name = "node3:" + Self.name

        let layout = try Self.layout(disks: [1: "a", 2: "b"], absent: [3], recalled: [name], found: [2: .copy])

        #expect(layout.holders.isEmpty)
        #expect(layout.followers[2]?.first?.formerName == name)
    }

    @Test(arguments: [[1, 2, 3], [3, 1, 2], [2, 3, 1]] as [[UInt32]])
    func `exactly one of several copies is read`(order: [UInt32]) {
        var rule = CopyRule()

        let verdicts = order.map { node in
            let others = order.filter { $0 != node }.map { ($0, Recognition.copy) }
            return rule.judge("/log/a", on: node, others: Dictionary(uniqueKeysWithValues: others))
        }

        #expect(verdicts.filter { $0 == .read }.count == 1)
    }

    @Test func `only a network mount has the same identity on two machines`() {
        let text =
            "21 1 8:1 / / rw - ext4 /dev/sda1 rw\n22 21 0:50 / /my\\040data rw shared:1 - nfs4 store:/export rw\n"
        let (first, second) = (MountTable(text, machine: "a"), MountTable(text, machine: "b"))

        #expect(first.identify("/my data/in").name == second.identify("/my data/in").name)
        #expect(first.identify("/var/log").name != second.identify("/var/log").name)
    }

    @Test func `a private mount below a shared directory makes it another one`() {
        let tables = ["/one", "/two"].map {
            MountTable("21 1 8:1 / / rw - ext4 a rw\n22 21 8:1 \($0) /data/own rw - ext4 a rw\n", machine: "a")
        }

        #expect(tables[0].identify("/data").name != tables[1].identify("/data").name)
    }

    @Test func `a server that was restarted knows no channel`() {
        let call = FollowCall(channel: 1, sequence: 5, offset: 0, request: .poll(paused: [], resumed: []))

        #expect(FollowServer().serve(call.bytes) == [])
    }
}
