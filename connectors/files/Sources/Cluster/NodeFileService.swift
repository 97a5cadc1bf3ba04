package import ConnectorKit
internal import Environment
internal import PathCalls
internal import Platform

/// The files of this machine, as a node offers them to the jobs on other nodes.
package struct NodeFileService: FileService {
    private let followers: FollowServer

    /// The size after which the table of mounts is ignored.
    private static let tableBytesLimit: Int = 16 << 20
    private static let stageLimit: Int = 16

    /// A name of the running kernel, or of this process if the kernel does not provide one.
    private static var machine: String {
        Self.text(of: "/proc/sys/kernel/random/boot_id")
            ?? "\(ProcessEnvironment.machineName) \(ProcessEnvironment.processID)"
    }

    package init(decoder: FileDecoder? = nil) { self.followers = FollowServer(decoder: decoder) }

    package func follow(_ request: [UInt8]) -> [UInt8]? { self.followers.serve(request) }

    package func expire() { self.followers.expire() }

    package func read(_ path: String, at offset: Int64, count: Int) throws(ConnectorError) -> FileChunk? {
        do throws(SystemFailure) {
            guard try FileStatus.ifExists(path)?.kind == .file else { return nil }
            let file = try OpenFile(reading: path)
            var chunk = FileChunk()
            chunk.bytes = try Self.bytes(of: file, at: offset, limit: count)
            let status = try file.status()
            chunk.inode = status.identity?.number ?? 0
            chunk.modifiedNanoseconds = status.modifiedNanoseconds
            chunk.size = status.size
            return chunk
        } catch {
            throw error.error("read '\(path)'")
        }
    }

    package func probe(_ patterns: [String], isDetailed: Bool) -> DirectoryProbe {
        let table = MountTable(Self.text(of: "/proc/self/mountinfo") ?? "", machine: Self.machine)
        let directories: [String] = patterns.map(Self.start)
        let identities = Set(directories).sorted().map(table.identify)
        var probe = DirectoryProbe()
        probe.disk = identities.map(\.name).sorted().joined(separator: "\n")
        probe.storage = identities.map(\.storage).min { $0.rawValue < $1.rawValue } ?? .unknown
        let views: [FileIdentity?] = ["/proc/self/ns/mnt", "/"].map { (try? FileStatus(of: $0))?.identity }
        probe.mounts = Self.machine + views.map { " \($0?.device ?? 0):\($0?.number ?? 0)" }.joined()
        probe.workingDirectory = PathCalls.real(".") ?? ""
        probe.missing = patterns.filter { (try? FollowingSource.checkDirectory(of: $0)) == nil }
        guard isDetailed else { return probe }
        // Files that cannot be read also count, so that their reader reports them.
        probe.hasFiles = patterns.contains { (try? FileFinder.missing([$0], isRecursive: true)) == nil }
        let names: [String] = Set(directories).flatMap { (try? DirectoryListing(of: $0))?.names ?? [] }
        probe.stages = Array(
            names.filter { $0.hasPrefix(OutputDirectory.stagePrefix) }.sorted().prefix(Self.stageLimit)
        )
        return probe
    }

    /// Returns the part of a pattern before its first wildcard, as an absolute path without symbolic links.
    private static func start(of text: String) -> String {
        if let real = PathCalls.real(text) { return real }
        let pattern = GlobPattern(text)
        var path: String = pattern.isAbsolute ? "/" : PathCalls.real(".") ?? "/"
        for component in pattern.components {
            guard case .literal(let name) = component else { break }
            path = FileFinder.join(path, name)
            path = PathCalls.real(path) ?? path
        }
        return path
    }

    /// Reads a file of the kernel, which `OpenFile` refuses because a node guards `/proc` from programs.
    private static func text(of path: String) -> String? {
        guard let file = try? LocalDisk().openFile(path) else { return nil }
        var bytes: [UInt8] = []
        while bytes.count < Self.tableBytesLimit {
            guard let block = try? file.read(at: Int64(bytes.count), count: 64 << 10) else { return nil }
            if block.isEmpty { return String(decoding: bytes, as: UTF8.self) }
            bytes += block
        }
        return nil
    }

    private static func bytes(
        of file: borrowing OpenFile,
        at offset: Int64,
        limit: Int
    ) throws(SystemFailure) -> [UInt8] {
        let block = UnsafeMutableRawBufferPointer.allocate(byteCount: min(limit, 1 << 20), alignment: 64)
        defer { unsafe block.deallocate() }
        var bytes: [UInt8] = []
        while bytes.count < limit {
            let space = unsafe UnsafeMutableRawBufferPointer(rebasing: block.prefix(limit - bytes.count))
            let count = try unsafe file.read(at: offset + Int64(bytes.count), into: space)
            guard count > 0 else { break }
            unsafe bytes.append(contentsOf: UnsafeRawBufferPointer(rebasing: block[..<count]))
        }
        return bytes
    }
}
