internal import ConnectorKit
private import Glibc
internal import PathCalls
internal import Platform
internal import SQLBinder

extension TableReference {
    /// Returns whether two table references overlap, so that writing to one may affect what the other reads or writes.
    func overlaps(_ other: TableReference) -> Bool {
        let others = other.paths.map(Self.components)
        return self.paths.map(Self.components).contains { own in others.contains { Self.overlap(own, $0) } }
    }

    /// Returns whether two patterns can match the same file, or whether one can match a directory that contains a match
    /// of the other.
    private static func overlap(_ left: [String], _ right: [String]) -> Bool {
        for (left, right) in zip(left, right) {
            // These patterns can match several path components.
            if [left, right].contains(where: { $0 == "**" || $0.contains("{") }) { return true }
            guard unsafe left == right || fnmatch(left, right, 0) == 0 || fnmatch(right, left, 0) == 0 else {
                return false
            }
        }
        return true
    }

    /// Returns the components of the absolute path, with symbolic links resolved in its existing prefix.
    private static func components(of path: String) -> [String] {
        let path = LocalPath.resolved(path, home: ProcessEnvironment.value("HOME"))
        let names = path.split(separator: "/").filter { $0 != "." }.map { String($0) }
        for count in (0...names.count).reversed() {
            let prefix = (path.hasPrefix("/") ? "/" : "./") + names[..<count].joined(separator: "/")
            guard let real = PathCalls.real(prefix) else { continue }
            return real.split(separator: "/").map { String($0) } + names[count...]
        }
        return names
    }
}
