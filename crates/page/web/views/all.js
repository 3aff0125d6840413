// The views, in the order of their tabs.

import { history } from "./history.js";
import { keys } from "./keys.js";
import { map } from "./map/map.js";
import { milvus } from "./milvus/milvus.js";
import { overview } from "./overview.js";

export const VIEWS = [
  { name: "overview", title: "Overview", draw: overview },
  { name: "milvus", title: "Milvus", draw: milvus },
  { name: "map", title: "Map", draw: map },
  { name: "keys", title: "Keys", draw: keys },
  { name: "timeline", title: "Timeline", draw: history },
];
