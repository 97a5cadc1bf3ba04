import Environment
import Glibc
import Locks
import Testing

@testable import Platform

@Suite struct PinnedThreadsTests {
    @Test func `each thread runs the closure once with its index`() throws {
        let seen = Mutex<[Int]>([])

        let threads = try PinnedThreads(count: 5, name: "test") { index in
            seen.withLock { $0.append(index) }
        }
        threads.join()

        #expect(seen.withLock { $0.sorted() } == [0, 1, 2, 3, 4])
    }

    /// Returns the processor list of a thread that is created without attributes, as libraries create them.
    private static func listOfNewThread() -> String {
        final class Note: Sendable { let text = Mutex("") }
        let note = Note()
        var thread = pthread_t()
        let code = unsafe pthread_create(
            &thread,
            nil,
            { argument in
                guard let argument = unsafe argument else { return nil }
                let status = TextFile.read("/proc/thread-self/status") ?? ""
                let note = unsafe Unmanaged<Note>.fromOpaque(argument).takeUnretainedValue()
                note.text.withLock { $0 = PinnedThreadsTests.processors(status) }
                return nil
            },
            Unmanaged.passUnretained(note).toOpaque()
        )
        if code == 0 { pthread_join(thread, nil) }
        return withExtendedLifetime(note) { $0.text.withLock { $0 } }
    }

    private static func processors(_ status: String) -> String {
        status.split(separator: "\n").first { $0.hasPrefix("Cpus_allowed_list:") }.map(String.init) ?? ""
    }

    @Test func `threads that a pinned thread creates can run on any processor`() throws {
        let lists = Mutex<[String]>([])

        let threads = try PinnedThreads(count: 1, name: "test") { _ in
            let ofLibrary = Self.listOfNewThread()
            lists.withLock { $0.append(ofLibrary) }
            let own = try? PinnedThreads(count: 1, name: "inner", isPinned: false) { _ in
                let list = Self.processors(TextFile.read("/proc/thread-self/status") ?? "")
                lists.withLock { $0.append(list) }
            }
            own?.join()
            lists.withLock { $0.append("\(Processors.allowed().count)") }
        }
        threads.join()

        let all = Self.processors(TextFile.read("/proc/\(getpid())/status") ?? "")
        #expect(lists.withLock { $0 } == [all, all, "\(Processors.allowed().count)"])
    }

    @Test(
        arguments: [
            (
                "0::/a/b\n",
                ["/sys/fs/cgroup/a/cpu.max": "150000 100000\n", "/sys/fs/cgroup/a/b/cpu.max": "max 100000\n"], 2
            ),
            ("0::/a\n", ["/sys/fs/cgroup/a/cpu.max": "max 100000\n"], nil),
            (
                "3:cpu,cpuacct:/a\n",
                [
                    "/sys/fs/cgroup/cpu/a/cpu.cfs_quota_us": "50000\n",
                    "/sys/fs/cgroup/cpu/a/cpu.cfs_period_us": "100000\n",
                ], 1
            ),
            (
                "3:cpu:/\n",
                ["/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n", "/sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n"], nil
            ),
            ("", [:], nil),
        ] as [(String, [String: String], Int?)]
    )
    func `the CPU quota of control groups is converted to a processor count`(
        membership: String,
        files: [String: String],
        count: Int?
    ) {
        #expect(Processors.quota(membership: membership) { files[$0] } == count)
    }

    @Test(
        .enabled(
            if: (Processors.quota() ?? .max) >= Processors.allowed().count,
            "a CPU quota prevents the pinning of threads"
        )
    )
    func `each thread is pinned to one processor and has a name`() throws {
        let count = Processors.count
        let seen = Mutex<[Int: String]>([:])

        let threads = try PinnedThreads(count: count, name: "weir-task") { index in
            let status = TextFile.read("/proc/thread-self/status") ?? ""
            seen.withLock { $0[index] = status }
        }
        threads.join()

        let processors = Processors.allowed()
        for (index, status) in seen.withLock({ $0 }) {
            #expect(status.contains("Name:\tweir-task-\(index)\n"))
            #expect(status.contains("Cpus_allowed_list:\t\(processors[index])\n"))
        }
        #expect(seen.withLock { $0.count } == count)
    }

    @Test func `the list of allowed processors is sorted and not empty`() {
        let processors = Processors.allowed()

        #expect(!processors.isEmpty)
        #expect(processors == processors.sorted())
    }
}
