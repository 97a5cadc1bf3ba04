import Glibc
import Testing

@testable import Platform

/// Maps private pages, which are returned to the system as soon as they are unmapped.
///
/// Returns nil if mapping fails.
private func mappedMemory(_ byteCount: Int) -> UnsafeMutableRawPointer? {
    let memory = unsafe mmap(nil, byteCount, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
    return unsafe memory == MAP_FAILED ? nil : memory
}

@Suite struct ProcessMetricsTests {
    @Test func `touched memory appears in the metrics`() async {
        // Run in a separate process, because other tests allocate and free memory concurrently.
        await #expect(processExitsWith: .success) {
            let byteCount = 128 << 20
            let before = ProcessUsage.current()

            guard let memory = unsafe mappedMemory(byteCount) else {
                Issue.record("cannot map memory")
                return
            }
            for offset in stride(from: 0, to: byteCount, by: 4_096) {
                unsafe memory.storeBytes(of: 1, toByteOffset: offset, as: UInt8.self)
            }
            let during = ProcessUsage.current()
            unsafe munmap(memory, byteCount)
            let after = ProcessUsage.current()

            // The kernel updates its counters in batches.
            let most = Int64(byteCount) * 9 / 10
            #expect(during.anonymousBytes - before.anonymousBytes > most)
            #expect(during.anonymousBytes - after.anonymousBytes > most)
            #expect(after.residentBytesPeak > most)
        }
    }

    @Test func `peak memory usage is recorded`() {
        let watch = PeakMemoryWatch()
        let byteCount = 16 << 20

        watch.watch {
            guard let memory = unsafe mappedMemory(byteCount) else { return }
            unsafe memory.initializeMemory(as: UInt8.self, repeating: 1, count: byteCount)
            watch.sample()
            unsafe munmap(memory, byteCount)
        }

        #expect(watch.anonymousBytesPeak > Int64(byteCount))
    }

    @Test func `processor time and clocks only grow`() {
        let clock = SystemMonotonicClock()
        let usage = ProcessUsage.current()
        let start = clock.now

        var sum = 0
        for number in 0..<100_000 {
            sum &+= number
        }

        #expect(sum > 0)
        #expect(clock.now > start)
        #expect(ProcessUsage.current().processorTime >= usage.processorTime)
        #expect(SystemWallClock().millisecondsSince1970 > 1_600_000_000_000)
        #expect(SystemEntropy().next() != SystemEntropy().next())
    }

    @Test func `some memory is available, but not more than the machine has`() throws {
        let available = try #require(AvailableMemory.bytes())
        let machine = try #require(TextFile.read("/proc/meminfo").flatMap { TextFile.kibibytes("MemTotal", in: $0) })

        #expect(available > 0)
        #expect(available <= machine)
    }

    @Test func `the tightest nested control group applies, excluding its cached files`() {
        let files = [
            "/sys/fs/cgroup/a/b/memory.max": "max\n",
            "/sys/fs/cgroup/a/b/memory.current": "100\n",
            "/sys/fs/cgroup/a/memory.max": "1000\n",
            "/sys/fs/cgroup/a/memory.current": "700\n",
            "/sys/fs/cgroup/a/memory.stat": "anon 600\ninactive_file 50\n",
            "/sys/fs/cgroup/memory.max": "5000\n",
            "/sys/fs/cgroup/memory.current": "900\n",
        ]

        let bytes = AvailableMemory.controlGroupBytes(membership: "0::/a/b\n") { files[$0] }

        #expect(bytes == 350)
    }

    @Test func `cached files are available whether they are active or not`() {
        let files = [
            "/sys/fs/cgroup/memory.max": "1000\n", "/sys/fs/cgroup/memory.current": "900\n",
            "/sys/fs/cgroup/memory.stat": "active_anon 100\ninactive_file 50\nactive_file 700\n",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes": "1000\n",
            "/sys/fs/cgroup/memory/memory.usage_in_bytes": "900\n",
            "/sys/fs/cgroup/memory/memory.stat": "active_file 1\ntotal_inactive_file 50\ntotal_active_file 600\n",
        ]

        let version2 = AvailableMemory.controlGroupBytes(membership: "0::/\n") { files[$0] }
        let version1 = AvailableMemory.controlGroupBytes(membership: "4:memory:/\n") { files[$0] }

        #expect(version2 == 850)
        #expect(version1 == 750)
    }

    @Test func `memory above the throttling limit of a control group is not available`() {
        let files = [
            "/sys/fs/cgroup/a/memory.max": "9000\n", "/sys/fs/cgroup/a/memory.high": "1000\n",
            "/sys/fs/cgroup/a/memory.current": "300\n",
        ]

        #expect(AvailableMemory.controlGroupBytes(membership: "0::/a\n") { files[$0] } == 700)
    }

    @Test func `the limit on open files is raised to the system maximum`() async {
        await #expect(processExitsWith: .success) {
            var limit = rlimit()
            _ = unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            let most = limit.rlim_max
            limit.rlim_cur = 64
            _ = unsafe setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)

            OpenFilesLimit.raise()

            _ = unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            #expect(limit.rlim_cur == min(most, 1 << 20))
        }
    }

    @Test func `the exit status of a child is available even if SIGCHLD was ignored at startup`() async {
        await #expect(processExitsWith: .success) {
            signal(SIGCHLD, SIG_IGN)

            let child = try ChildProcess("/bin/false", arguments: [], variable: "A=b")

            #expect(child.wait() == .other("ended with exit code 1"))
        }
    }

    @Test func `version 1 control groups are supported`() {
        let files = [
            "/sys/fs/cgroup/memory/job/memory.limit_in_bytes": "4096\n",
            "/sys/fs/cgroup/memory/job/memory.usage_in_bytes": "96\n",
        ]

        let bytes = AvailableMemory.controlGroupBytes(membership: "5:cpu,cpuacct:/x\n4:memory:/job\n") { files[$0] }

        #expect(bytes == 4_000)
    }

    @Test func `the limit of a parent group that is not visible applies`() {
        let files = [
            "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
            "/sys/fs/cgroup/memory/memory.stat": "cache 0\nhierarchical_memory_limit 4096\n",
        ]

        let limit = AvailableMemory.controlGroupLimit(membership: "4:memory:/task/job\n") { files[$0] }

        #expect(limit == 4_096)
    }

    @Test func `without control groups there is no limit`() {
        #expect(AvailableMemory.controlGroupBytes(membership: "") { _ in nil } == nil)
    }

    @Test func `a terminal width is reported even without a terminal`() {
        #expect(Terminal.standardOutput().columnCount > 0)
    }
}
