internal import ConnectorKit

/// A check for input directories that contain the incomplete output of another job.
enum IncompleteOutput {
    /// The maximum number of directories for which a warning is reported.
    private static let warningLimit = 5

    /// The number of bytes to read from `_SUCCESS`, in which the part count precedes the part names.
    private static let summaryBytes = 1_024

    /// Throws if a directory has part files but no `_SUCCESS`, or fewer part files than `_SUCCESS` lists.
    ///
    /// Returns warnings instead if partial input is allowed, and for the output of a stream, which is never complete.
    static func check(_ paths: some Sequence<String>, allowsPartial: Bool) throws(ConnectorError) -> [String] {
        var checked: Set<String> = []
        var roots: Set<String> = []
        var warnings: [String] = []
        for path in paths {
            let (parent, name) = self.split(path)
            guard self.isPart(name) else { continue }
            // A stream with :directories writes its part files one level below the directory that contains `_SUCCESS`.
            let (outer, folder) = self.split(parent)
            let isDated = OutputDirectory.streamPartEpoch(name) != nil && DatedDirectories.isName(folder)
            guard checked.insert(parent).inserted else { continue }
            let candidates = isDated ? [parent, outer] : OutputDirectory.possibleRoots(of: parent)
            let root = candidates.first { self.summary(of: $0) != nil } ?? (isDated ? outer : parent)
            let isOfStream = OutputDirectory.streamPartEpoch(name) != nil
            guard roots.insert(root).inserted, let warning = self.warning(about: root, isOfStream: isOfStream) else {
                continue
            }
            guard allowsPartial || isOfStream else {
                let advice = ", or set :allow-partial true (allow_partial in SQL) to read the files that exist"
                throw ConnectorError(.user, retry: .never, warning + advice)
            }
            if warnings.count < self.warningLimit { warnings.append(warning) }
        }
        return warnings
    }

    /// Throws if a complete result has lost one of its part files, which a stream would wait for in vain.
    static func checkFinished(_ paths: some Sequence<String>) throws(ConnectorError) {
        let parts: [String] = paths.filter { self.isPart(self.split($0).name) }
        let directories = Set<String>(parts.map { self.split($0).parent })
        let finished: Set<String> = directories.filter { directory in
            OutputDirectory.possibleRoots(of: directory).contains { self.summary(of: $0) != nil }
        }
        _ = try self.check(parts.filter { finished.contains(self.split($0).parent) }, allowsPartial: false)
    }

    /// Returns whether a directory is the complete output of a job that has written no files.
    static func isEmptyResult(_ directory: String) -> Bool {
        guard let summary = self.summary(of: directory), self.partCount(in: summary) ?? 0 == 0,
            let names = try? OutputDirectory(path: directory).names()
        else { return false }
        return names.contains(OutputDirectory.successName) && names.allSatisfy { GlobPattern.isHidden($0) }
    }

    private static func warning(about path: String, isOfStream: Bool) -> String? {
        guard let summary = self.summary(of: path) else {
            // A stream may never end, so waiting for it is no remedy.
            guard !isOfStream else {
                return "'\(path)' is the output of a stream that has not finished, so it contains only the results "
                    + "that the stream has committed so far"
            }
            return
                "'\(path)' has part files but no _SUCCESS, so the input may be incomplete: the job that writes to it is "
                + "still running or did not finish; wait for that job, or run it again"
        }
        let directory = OutputDirectory(path: path)
        guard let expected = self.partCount(in: summary), let names = try? directory.names() else { return nil }
        var found = names.count(where: self.isPart)
        for name in names where found < expected && OutputDirectory.isPartitionFolder(name) {
            guard let count = try? directory.partCount(inFolder: name) else { return nil }
            found += count
        }
        guard found < expected else { return self.shortfall(of: names.filter(self.isPart), in: path, summary) }
        return "'\(path)' has \(found) of the \(expected) part files that its _SUCCESS lists, so the input is "
            + "incomplete; run the job that wrote it again"
    }

    /// Returns a problem if the parts of a result without partitions are smaller than when they were written.
    private static func shortfall(of parts: [String], in path: String, _ summary: Substring) -> String? {
        guard parts.count == self.partCount(in: summary), let expected = self.number("bytes", in: summary) else {
            return nil
        }
        let found: Int64 = parts.reduce(0) { $0 + ((try? FileStatus.ifExists(FileFinder.join(path, $1)))?.size ?? 0) }
        guard found < expected else { return nil }
        return "'\(path)' has \(found) of the \(expected) bytes that its _SUCCESS lists, so the input is incomplete; "
            + "run the job that wrote it again"
    }

    /// Returns the first bytes of a directory's `_SUCCESS` file, or nil if the file does not exist.
    private static func summary(of directory: String) -> Substring? {
        do throws(SystemFailure) {
            let file = try OpenFile(reading: FileFinder.join(directory, OutputDirectory.successName))
            let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: self.summaryBytes, alignment: 1)
            defer { unsafe buffer.deallocate() }
            let count = try unsafe file.read(at: 0, into: buffer)
            return unsafe String(decoding: buffer[..<count], as: UTF8.self)[...]
        } catch {
            return error.isAbsence ? nil : ""
        }
    }

    private static func partCount(in summary: Substring) -> Int? { self.number("parts", in: summary) }

    private static func number(_ name: String, in summary: Substring) -> Int? {
        let prefix = "\"\(name)\":"
        return summary.split(separator: ",").first { $0.hasPrefix(prefix) }.flatMap { Int($0.dropFirst(prefix.count)) }
    }

    /// Returns whether a name has the form of a Weir part file: `part-00000`, or `part-00000-00000012` for a stream,
    /// with an optional extension.
    private static func isPart(_ name: String) -> Bool {
        guard name.hasPrefix(OutputDirectory.partPrefix) else { return false }
        let fields = name.prefix { $0 != "." }.split(separator: "-")
        guard fields.count >= 2, fields[1].count >= 5, Int(fields[1]) != nil else { return false }
        return fields.count == 2 || OutputDirectory.streamPartEpoch(name) != nil
    }

    private static func split(_ path: String) -> (parent: String, name: String) {
        guard let slash = path.lastIndex(of: "/") else { return (".", path) }
        return (slash == path.startIndex ? "/" : String(path[..<slash]), String(path[path.index(after: slash)...]))
    }
}
