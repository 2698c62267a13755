/// The CSS of report pages. It uses the colour-blind-safe palette of Okabe and Ito, and repeats each distinction with dashes, markers or
/// hatching. Dark mode uses the palette's lighter colours.
enum Stylesheet {
    static let text = """
        :root{color-scheme:light dark;--paper:#fff;--ink:#1b1f24;--soft:#57606a;--line:#d0d7de;--panel:#f6f8fa;--grid:#e4e8ec;
        --c0:#0072b2;--c1:#d55e00;--c2:#007a5a;--c3:#a64d85;--band:#e69f0038;--fault:#e69f00;--up:#0072b2;--down:#d55e00;--bad:#b3261e;
        --good:#00664b}
        @media (prefers-color-scheme:dark){:root{--paper:#0f1318;--ink:#e6eaef;--soft:#9aa6b2;--line:#37414d;--panel:#171d24;--grid:#252d36;
        --c0:#56b4e9;--c1:#e69f00;--c2:#2fbf94;--c3:#e394c4;--band:#f0e44224;--fault:#f0e442;--up:#56b4e9;--down:#e69f00;--bad:#ff8a7a;
        --good:#4fd1a5}}
        *{box-sizing:border-box}
        body{margin:0 auto;max-width:1180px;padding:24px;background:var(--paper);color:var(--ink);
        font:15px/1.5 system-ui,-apple-system,"Segoe UI","Noto Sans",Helvetica,Arial,sans-serif}
        h1{font-size:26px;margin:0 0 4px}h2{font-size:19px;margin:34px 0 10px}h3{font-size:16px;margin:0}
        p{margin:4px 0;color:var(--soft);max-width:75ch}code{font:13px/1.4 ui-monospace,Menlo,Consolas,monospace;overflow-wrap:anywhere}
        .verdict{display:inline-block;font-weight:600;padding:2px 12px;border:2px solid;border-radius:6px}
        .judgement{white-space:nowrap;overflow-wrap:normal}.valid{color:var(--good)}.invalid{color:var(--bad)}
        table{border-collapse:collapse;width:100%;font-size:14px}th,td{text-align:left;padding:4px 12px 4px 0;vertical-align:top;
        border-bottom:1px solid var(--grid)}th{color:var(--soft);font-weight:600}
        td.prose{overflow-wrap:anywhere;white-space:pre-line;min-width:16ch}#checks td:nth-child(2){width:42%}
        td.number,th.number{text-align:right;font-variant-numeric:tabular-nums;white-space:nowrap}
        .scroll{overflow-x:auto;margin-bottom:10px}p+.charts{margin-top:12px}td.word code{overflow-wrap:normal}
        table.rows{width:auto;min-width:min(100%,420px)}table.rows th,table.rows td{padding-right:24px}
        th.number+th:not(.number),td.number+td:not(.number){padding-left:12px}td.prose code{white-space:pre-wrap}
        table.rows code{overflow-wrap:normal;white-space:pre}
        small{display:block;font-size:12.5px;color:var(--soft)}h1,h3,p,dd,li{overflow-wrap:anywhere}section>h3{margin:18px 0 4px}
        .headline{margin:14px 0;padding:12px 16px;border:2px solid;border-left-width:10px;border-radius:6px}
        .headline p{color:var(--ink);max-width:none}.headline p:first-child{font-size:18px;font-weight:600}
        .headline.open{color:var(--soft)}.headline.void{color:var(--bad);border-style:dashed;border-left-style:solid}
        pre{margin:4px 0 12px;padding:8px 12px;background:var(--panel);border:1px solid var(--line);border-radius:6px;
        white-space:pre-wrap}#commands code{user-select:all}
        details{margin:10px 0}summary{cursor:pointer;color:var(--c0)}
        dl{margin:8px 0;font-size:14px;display:grid;grid-template-columns:max-content 1fr;gap:4px 16px}
        dt{font-weight:600}dd{margin:0;color:var(--soft);max-width:90ch}ul.notes{color:var(--soft);padding-left:20px}
        svg.interval{width:120px;display:inline-block;vertical-align:middle}
        .charts{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,480px),1fr));gap:18px}
        figure{margin:0;padding:14px 16px 10px;border:1px solid var(--line);border-radius:8px;background:var(--panel);min-width:0}
        figure.wide{grid-column:1/-1}figure>svg{max-width:860px;margin:0 auto}
        figure .scroll>svg{min-width:620px;max-width:860px;margin:0 auto}
        figcaption p{font-size:13px}svg{display:block;width:100%;height:auto}
        .legend{list-style:none;display:flex;flex-wrap:wrap;gap:2px 16px;margin:6px 0;padding:0;font-size:13px;color:var(--ink)}
        .legend li{display:flex;align-items:center;gap:6px}.legend svg{width:auto;flex:none}
        .tick{font-size:11.5px;fill:var(--soft)}.strong,.violation-time{fill:var(--bad);font-weight:600}
        .axistitle{font-size:12.5px;fill:var(--ink)}
        .bandname{font-size:11px;fill:var(--soft)}.axis{stroke:var(--soft);fill:none}.grid{stroke:var(--grid);fill:none}
        .line{fill:none;stroke-width:1.8;stroke-linejoin:round;stroke-linecap:butt}.arrow{fill:none;stroke-width:1.3}
        .c0{stroke:var(--c0)}.c1{stroke:var(--c1)}.c2{stroke:var(--c2)}.c3{stroke:var(--c3)}
        .mark{stroke:none}.m0{fill:var(--c0)}.m1{fill:var(--c1)}.m2{fill:var(--c2)}.m3{fill:var(--c3)}
        .band{fill:var(--band)}.fault{fill:var(--fault)}.up{fill:var(--up)}
        .down{fill:url(#hatch);stroke:var(--down)}.paused{fill:url(#dots);stroke:var(--soft)}
        .lifeline{stroke:var(--line);stroke-width:1.5}.lost{stroke:var(--bad);stroke-width:1.8;fill:none}
        .violation{stroke:var(--bad);stroke-width:1.6;stroke-dasharray:5 3;fill:none}.empty{font-style:italic}
        .moment{stroke:var(--ink);stroke-width:1.6;stroke-dasharray:5 3;fill:none}.hidden{position:absolute;width:0;height:0}
        @media (max-width:600px){body{padding:14px}figure{padding:10px 8px 6px}dl{display:block}dd{margin-bottom:6px}
        figure>svg .tick,figure>svg .axistitle{font-size:16px}figure>svg .bandname{font-size:13px}
        .stack,.stack tbody,.stack tr,.stack td{display:block}.stack thead{display:none}#checks td:nth-child(2){width:auto}
        .stack tr{padding:6px 0;border-bottom:1px solid var(--line)}.stack td{border:0;padding:1px 0!important;text-align:left!important}
        .stack td.word{overflow-wrap:anywhere}
        .stack td:empty{display:none}.stack td+td[data-title]::before{content:attr(data-title) ": ";color:var(--soft)}}
        @media print{body{max-width:none}figure{break-inside:avoid}}
        """

    /// Patterns that all drawings of a page share.
    static let patterns = """
        <svg class="hidden" aria-hidden="true"><defs>\
        <pattern id="hatch" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">\
        <path d="M0 0V6" style="stroke:var(--down);stroke-width:3"/></pattern>\
        <pattern id="dots" width="5" height="5" patternUnits="userSpaceOnUse">\
        <circle cx="2.5" cy="2.5" r="1.3" style="fill:var(--soft)"/></pattern></defs></svg>
        """
}
