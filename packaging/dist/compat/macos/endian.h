/* macOS has other names for these. */
#if defined(__APPLE__) && !defined(FL_COMPAT_ENDIAN_H)
#define FL_COMPAT_ENDIAN_H

#include <libkern/OSByteOrder.h>

#define htole16 OSSwapHostToLittleInt16
#define htole32 OSSwapHostToLittleInt32
#define htole64 OSSwapHostToLittleInt64
#define le16toh OSSwapLittleToHostInt16
#define le32toh OSSwapLittleToHostInt32
#define le64toh OSSwapLittleToHostInt64

#endif
