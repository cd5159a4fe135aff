/* The dashboard's files, compiled into the program. */
#ifndef FL_HTTP_ASSETS_H
#define FL_HTTP_ASSETS_H

#include "base/asset.h"

extern const struct fl_asset fl_assets[];
extern const unsigned fl_n_assets;

#endif
