// Package snapshot is the file format of snapshots and backups.
//
// A snapshot is a list of sections, and a section is a list of byte records. The caller defines their meaning. A reader returns
// exactly the records that were written, or an error. It notices every changed or missing byte, anything appended, and any block
// that was dropped, duplicated, moved or taken from another snapshot. A reader's memory use is bounded by [MaxRecordBytes],
// even if the length fields in the input are larger.
//
// A reader returns records as soon as their block is verified, before the rest of the file is. A caller that must not act on
// an incomplete snapshot calls [Verify] first, or waits for the io.EOF of [Reader.Next].
//
// # The format, byte by byte
//
// Version 1. All integers are unsigned and little-endian. A file is a file header followed by blocks, and nothing else.
//
// File header, 16 bytes, the same in every version:
//
//	 0  8  magic 89 53 59 4C 0D 0A 1A 0A: "SYL" between bytes that a text-mode transfer changes
//	 8  2  format version, 1
//	10  2  reserved, 0
//	12  4  checksum
//
// Block, 24 bytes and its payload:
//
//	 0  1  kind: 1 begin, 2 records, 3 end, 4 finish
//	 1  1  section id; 0 in a finish block
//	 2  2  section version; 0 in a finish block
//	 4  4  n, the length of the payload
//	 8  8  sequence number: the number of blocks before this one
//	16  4  checksum
//	20  n  payload
//	20+n 4 checksum
//
// Payload by kind:
//
//	begin    empty
//	records  one record or more, each a length of 4 bytes (at most 8 MiB) and that many bytes; at most 8 MiB + 4 in all
//	end      8 bytes: the number of records in the section
//	finish   16 bytes: the number of blocks before this one (8), the number of records in all sections (8)
//
// The order of the blocks is (begin records* end)* finish. No two sections have the same id. Every block of a section carries the
// section's id and version. A record never spans blocks. Writers close a block at about 256 KiB; a larger record gets a block
// of its own.
//
// # Checksums
//
// Every checksum is the CRC-32C (Castagnoli) of all bytes of the file before it, except the earlier checksums. So each checksum
// covers its own block and all blocks before it, and the last four bytes cover the whole file, in one pass. A block can
// still be checked alone: its CRC continues from the checksum before it.
//
// The earlier checksums must be left out because of a property of CRCs: the CRC of a message followed by the message's own CRC
// is a constant, whatever the message is. So a CRC that included the earlier checksums would not depend on the content of the
// earlier blocks.
//
// A reader verifies the checksum of a block's header before it uses the length, and checks the length against its limit as
// well. Checksums detect accidents. An attacker can compute them, so only the limits protect against a crafted file.
package snapshot
