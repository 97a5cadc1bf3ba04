/// The jobs of a program that read a directory before any job of the program has written it.
///
/// Such a job cannot be repeated after that directory has changed, because no job computes its former contents.
package struct OriginalInputs: Sendable {
    private struct Reader: Sendable {
        let key: String
        let input: JobFootprint.Input

        /// The pattern up to its first wildcard.
        let prefix: [UInt8]
    }

    private var readers: [Reader] = []

    /// The keys of the jobs that have read each written directory before its first writer, or in that job.
    private var earlyReaders: [String: Set<String>] = [:]

    package init() {}

    /// Adds the next job of the program.
    ///
    /// Unless `matchesWildcards` is set, a job reads only the directories that its patterns name. The match of a
    /// wildcard is an estimate, which could refuse the restart of a program that an earlier release has accepted.
    package mutating func add(_ footprint: JobFootprint, key: String, matchesWildcards: Bool) {
        for input in footprint.snapshots {
            guard case .files(let pattern, _) = input else { continue }
            let prefix: [UInt8] = Array("\(pattern)/".utf8.prefix { !"*?[{\\".utf8.contains($0) })
            self.readers.append(Reader(key: key, input: input, prefix: prefix))
        }
        for case .directory(let path) in footprint.outputs where self.earlyReaders[path] == nil {
            let name: [UInt8] = Array("\(path)/".utf8)
            let readers: [Reader] = self.readers.filter {
                $0.prefix.starts(with: name)
                    || matchesWildcards && name.starts(with: $0.prefix) && $0.input.reads(.directory(path))
            }
            self.earlyReaders[path] = Set(readers.map(\.key))
        }
    }

    /// Returns the keys of the jobs whose original input includes one of the directories.
    package func readers(of directories: [String]) -> Set<String> {
        Set(directories.flatMap { self.earlyReaders[$0] ?? [] })
    }
}
