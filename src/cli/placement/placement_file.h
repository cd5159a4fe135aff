/* Translates between an operator's placement file (base/text.h) and the text that clusters store,
 * whose syntax never changes (base/words.h). */
#ifndef FL_CLI_PLACEMENT_PLACEMENT_FILE_H
#define FL_CLI_PLACEMENT_PLACEMENT_FILE_H

#include "base/text.h"
#include "placement/placement.h"

/* As fl_placement_parse(). `has_tls`: endpoints may have a scheme that promises TLS. */
int cli_placement_file_read(struct fl_str content, bool has_tls, struct fl_warnings *warnings,
                            struct fl_placement **ret_table, char *why);
/* The checksum that cli_placement_file_write() left in a valid file; 0: none. */
uint64_t cli_placement_file_checksum(struct fl_str content);
/* Writes a file that reads as this table. If names have stayed, `sync` may make new versions while
 * the file is edited, so it then ends with a comment that has fl_placement_checksum(). */
void cli_placement_file_write(const struct fl_placement *table, struct fl_buf *file);

#endif
