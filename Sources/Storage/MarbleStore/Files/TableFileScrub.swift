import MarbleEnvironment
import Synchronization

/// Verifies what the disk holds of the table files that are in use, and of their index files.
///
/// It reads copies instead of mappings, because touching a mapping of a truncated or unreadable file ends the process.
package struct TableFileScrub: Sendable {
    private let directory: TableDirectory

    package init(in directory: TableDirectory) { self.directory = directory }

    /// In ascending order.
    package var names: [String] { directory.openNames.sorted() }

    /// Verifies a file and its indexes, and has what is damaged repaired. Nil if the file is no longer in use. Blocking.
    package func verify(_ name: String) throws(StoreError) -> (byteCount: Int, damage: [String])? {
        guard let file = directory.openFile(name) else { return nil }
        // An open file isn't removed, so one that is missing was not compacted away.
        defer { withExtendedLifetime(file) {} }
        var (byteCount, damage): (Int, [String]) = (file.byteCount, [])
        do throws(StoreError) {
            try TableFile.verify(
                read(name, expecting: byteCount), name: name, byteCount: UInt64(byteCount))
        } catch {
            guard error.code == .damaged else { throw error }
            directory.markDamaged(name)
            damage.append(error.message)
        }
        for index in file.indexes.all where index.isMapped {
            byteCount += index.bytes.count
            if let found = try verify(index, of: file) { damage.append(found) }
        }
        return (byteCount, damage)
    }

    /// A damaged index is removed, and the next maintenance rebuilds it.
    private func verify(_ index: HashIndex, of file: TableFile) throws(StoreError) -> String? {
        let name: String = IndexFiles.name(of: file, index.subject.columns)
        do throws(StoreError) {
            if HashIndex(try read(name, expecting: index.bytes.count), of: index.subject) != nil {
                return nil
            }
        } catch {
            guard error.code == .damaged else { throw error }
        }
        return file.indexing.withLock { _ in
            // The index may have been dropped or rebuilt meanwhile.
            guard file.indexes[index.subject.columns] === index else { return nil }
            file.indexes.remove { $0 === index }
            try? directory.fileSystem.remove(FilePaths.join(directory.path, name))
            return "the index file \(name) is damaged"
        }
    }

    /// - Parameter expected: the size of the open copy. A repair may replace that with one that is encoded differently.
    private func read(_ name: String, expecting expected: Int) throws(StoreError) -> FileMapping {
        do throws(FileSystemError) {
            let file: any File = try directory.fileSystem.open(
                FilePaths.join(directory.path, name), .readOnly)
            defer { file.close() }
            let byteCount: UInt64 = min(try file.byteCount(), UInt64(expected) + 1 << 30)
            let memory = UnsafeMutableRawBufferPointer.allocate(
                byteCount: Int(byteCount), alignment: 64)
            let copy = FileMapping(UnsafeRawBufferPointer(memory)) { $0.deallocate() }
            // Pages that readers have mapped stay in the cache.
            file.evictFromCache(0..<byteCount)
            defer { file.evictFromCache(0..<byteCount) }
            guard try file.read(into: memory, at: 0) == memory.count else {
                throw FileSystemError(.io, .read, file.path, reason: "the file has become shorter")
            }
            return copy
        } catch {
            guard error.code == .notFound || error.code == .io else { throw StoreError(error) }
            throw StoreError(
                .damaged, "the table file \(name) can't be read: \(error.reason)", cause: error)
        }
    }
}
