import Glibc

/// Searches that use the C library for speed, because the rules read every line of the repository in unoptimised code.
extension String {
    func has(_ text: String) -> Bool { unsafe strstr(self, text) != nil }

    /// Splits the string before the first occurrence of any of the ASCII characters.
    func divided(atFirstOf characters: String) -> (String, String) {
        let index = self.utf8.index(self.startIndex, offsetBy: unsafe Int(strcspn(self, characters)))
        return index == self.endIndex ? (self, "") : (String(self[..<index]), String(self[index...]))
    }

    /// The lines, including an empty one after the last newline.
    var lines: [String] {
        unsafe self.withCString { text in
            var (lines, start) = unsafe ([String](), text)
            while true {
                let count = unsafe Int(strcspn(start, "\n"))
                unsafe lines.append(String(decoding: UnsafeRawBufferPointer(start: start, count: count), as: UTF8.self))
                guard unsafe start[count] != 0 else { return lines }
                unsafe start += count + 1
            }
        }
    }
}
