// The status page's style sheet. It uses the device's own fonts and follows its light or dark setting.
#pragma once

#include "appliance/base/log_line.h"

namespace holdfast {

inline constexpr Fixed kPageStyle = R"css(
:root{color-scheme:light dark;--page:#f3f5f8;--card:#fff;--text:#17202c;--dim:#586475;--rule:#e1e6ed;--accent:#2160cf;
--ok:#116b3a;--ok-bg:#e1f4e8;--waiting:#855000;--waiting-bg:#fdf0d3;--attention:#b21e1e;--attention-bg:#fde7e5}
@media(prefers-color-scheme:dark){:root{--page:#0e1319;--card:#181f28;--text:#e8edf3;--dim:#9ba8b9;--rule:#2a3441;
--accent:#72a9ff;--ok:#62d693;--ok-bg:#11301f;--waiting:#f4c262;--waiting-bg:#34280e;--attention:#ff9a91;
--attention-bg:#3d1a1a}}
.ok{--tone:var(--ok);--tint:var(--ok-bg)}
.waiting{--tone:var(--waiting);--tint:var(--waiting-bg)}
.attention{--tone:var(--attention);--tint:var(--attention-bg)}
*{box-sizing:border-box;margin:0;min-width:0}
body{max-width:62rem;margin:auto;padding:1rem;background:var(--page);color:var(--text);overflow-wrap:anywhere;
font:1rem/1.45 system-ui,sans-serif;font-variant-numeric:tabular-nums;-webkit-text-size-adjust:100%}
a{color:var(--accent)}
code{font:.88em ui-monospace,monospace;padding:.1em .3em;border-radius:.3em;background:#8882}
ul{padding:0;list-style:none}
small,dt,footer,.chart{color:var(--dim);font-size:.85rem}
small{display:block}
header,.head{display:flex;justify-content:space-between;align-items:baseline;gap:.4rem .75rem}
header{padding:0 .25rem .75rem}
header b{font-size:1.15rem}
header span{flex:none;color:var(--dim)}
main{display:grid;gap:.75rem}
section{padding:1rem;border:1px solid var(--rule);border-radius:.9rem;background:var(--card)}
h2{font-size:1rem}
#summary{background:var(--tint);border-color:transparent}
h1{display:flex;align-items:center;gap:.6rem;margin-bottom:.5rem;color:var(--tone);font-size:1.55rem;line-height:1.2}
h1 svg{flex:none;width:2rem;height:2rem;fill:var(--tone)}
h1 path{fill:none;stroke:var(--tint);stroke-width:2.4;stroke-linecap:round;stroke-linejoin:round}
#summary li+li{margin-top:.75rem;padding-top:.75rem;border-top:1px solid #8884}
.action{margin-top:.35rem}
.action b{color:var(--tone)}
.safety{margin-bottom:.75rem;font-weight:600}
dl{display:grid;grid-template-columns:1fr 1fr;gap:1rem}
dd b{display:block;font-size:1.4rem;line-height:1.3;font-weight:650}
.bar{height:.4rem;margin:.2rem 0 .3rem;border-radius:1rem;background:var(--rule);overflow:hidden}
.bar i{display:block;height:100%;background:var(--accent)}
.bar.attention i{background:var(--tone)}
#history .head{flex-wrap:wrap}
nav{display:flex;flex-wrap:wrap;font-size:.85rem}
nav a{padding:.45rem .6rem;border-radius:.5rem;color:var(--dim);text-decoration:none}
nav a[aria-current]{background:var(--page);color:var(--text);font-weight:600}
.chart{display:grid;grid-template-columns:auto 1fr;gap:.4rem .5rem;margin-top:1.1rem;font-size:.78rem}
.y{display:flex;flex-direction:column;justify-content:space-between;margin:-.5em 0;line-height:1;text-align:right}
.x{grid-column:2;display:flex;justify-content:space-between;gap:.5rem}
.y{white-space:nowrap}
.key{grid-column:2}
.key:before{content:"";margin-right:.4em;border-left:1px dashed}
.chart svg{width:100%;height:8.5rem;overflow:visible;fill:none}
.chart svg *{vector-effect:non-scaling-stroke}
.grid{stroke:var(--rule)}
.restart{stroke:var(--dim);stroke-dasharray:3 4}
polygon{fill:var(--accent);opacity:.14}
polyline{stroke:var(--accent);stroke-width:2;stroke-linejoin:round}
.rows li{margin-top:.65rem;padding-top:.65rem;border-top:1px solid var(--rule)}
.rows b{font-weight:600}
.line{position:relative;height:.5rem;margin:.45rem 0 .25rem;border-radius:.25rem;overflow:hidden;background:var(--rule)}
.line i{position:absolute;height:100%;background:var(--tone)}
#subjects ul{display:grid;grid-template-columns:repeat(auto-fill,minmax(15rem,1fr));gap:.7rem 1.5rem;margin:.7rem 0}
#subjects li{align-content:end;font-size:.9rem}
#subjects .attention>*{color:var(--tone);font-weight:600}
#subjects svg{display:block;width:100%;height:.5rem;border-radius:.25rem;background:var(--rule);stroke:var(--ok)}
#fleet summary{display:grid;grid-template-columns:1fr auto;gap:0 .75rem;align-items:center;cursor:pointer}
#fleet summary>:nth-child(n+3){grid-column:1/-1;font-size:.85rem}
.legend i{display:inline-block;width:.7rem;height:.5rem;margin:0 .25rem 0 .4rem;background:var(--rule)}
.legend i:not(.unknown){background:var(--tone)}
.badge{flex:none;padding:.1rem .6rem;border-radius:1rem;background:var(--tint);color:var(--tone);font-size:.85rem;
font-weight:600}
footer{padding:1rem .25rem}
footer a{display:inline-block;padding:.6rem 0}
@media(max-width:22.5rem){body{padding:.6rem}h1{font-size:1.3rem}dd b{font-size:1.2rem}nav a{padding:.45rem .4rem}}
@media(min-width:46rem){body{padding:1.5rem}main{grid-template-columns:1fr 1fr;gap:1rem}section{padding:1.25rem}
#summary,#figures,#received,#history,#subjects,#uplinks,#quarantine,#dropped,#claims,#refusals{grid-column:1/-1}
#fleet li{margin-top:.3rem;padding-top:.3rem}
#fleet summary{grid-template-columns:1fr 9.5rem 8rem 1.5fr}#fleet summary>:nth-child(n+3){grid-column:auto}
#fleet summary>:nth-child(5){grid-column:2/-1}
#fleet .badge{justify-self:start;max-width:100%}
#fleet :not([open])>summary>:nth-child(5){overflow:hidden;white-space:nowrap;text-overflow:ellipsis}
dl{grid-template-columns:repeat(auto-fit,minmax(8rem,1fr));gap:1.25rem}
h1{font-size:1.8rem}dd b{font-size:1.55rem}.chart svg{height:11rem}}
)css";

}  // namespace holdfast
